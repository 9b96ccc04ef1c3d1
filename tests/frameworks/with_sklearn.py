"""scikit-learn prints lines such as `Iteration 3, loss = 1.9`."""

import joblib
from sklearn.datasets import load_digits
from sklearn.neural_network import MLPClassifier

model = MLPClassifier(max_iter=20, verbose=True, random_state=0).fit(*load_digits(return_X_y=True))
joblib.dump(model, "model.joblib")
