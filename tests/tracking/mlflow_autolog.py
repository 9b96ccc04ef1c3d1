"""Autologs a grid search, and loads its model back by every kind of URI."""

import mlflow
from sklearn.datasets import load_iris
from sklearn.linear_model import LogisticRegression
from sklearn.model_selection import GridSearchCV

features, labels = load_iris(return_X_y=True)
mlflow.set_experiment("iris")
mlflow.sklearn.autolog(log_models=False)
with mlflow.start_run(run_name="grid") as run:
    search = GridSearchCV(LogisticRegression(max_iter=500), {"C": [0.1, 1.0]}, cv=2).fit(features, labels)
    info = mlflow.sklearn.log_model(search.best_estimator_, name="best", registered_model_name="iris", pip_requirements=[])

mlflow.MlflowClient().set_registered_model_alias("iris", "champion", "1")
for uri in (info.model_uri, f"runs:/{run.info.run_id}/best", "models:/iris/1", "models:/iris@champion", "models:/iris/latest"):
    assert list(mlflow.pyfunc.load_model(uri).predict(features)) == list(search.predict(features)), uri
children = mlflow.search_runs(filter_string=f"tags.mlflow.parentRunId = '{run.info.run_id}'")
assert sorted(children["params.C"]) == ["0.1", "1.0"], children
