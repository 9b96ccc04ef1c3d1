//! Applies experiments and changes to the tables.

use std::sync::Arc;

use rusqlite::types::{ToSql, ValueRef};
use rusqlite::{Connection, OptionalExtension as _, Params, Row, params};
use tracking::{Change, Edit, Entity, Id, Kind, Section, Status, Summary};
use types::{LogIndex, Timestamp, codec};

use crate::read::decoded;
use crate::schema::{
    ATTRIBUTES, FILES, METRICS, PARAMETERS, Place, SEGMENTS, WRITERS, place_of, signed,
};
use crate::{Error, Index, Progress, Ticket};

/// What searches need of a scheduled experiment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its id.
    pub id: Id,
    /// The log entry that submitted it.
    pub position: LogIndex,
    /// Its name.
    pub name: String,
    /// Its owner.
    pub user: String,
    /// Its state in `muster ls`.
    pub state: &'static str,
    /// Its state for tracking clients.
    pub status: Status,
    /// Its queue.
    pub queue: String,
    /// The id of its sweep.
    pub sweep: Option<String>,
    /// When it was submitted.
    pub created: Timestamp,
    /// When its last attempt started.
    pub started: Option<Timestamp>,
    /// When it ended.
    pub ended: Option<Timestamp>,
    /// How many attempts were placed.
    pub attempts: usize,
    /// Its records may have grown since its end, because a node that was given up has reported.
    pub has_late_records: bool,
    /// Its parameters.
    pub parameters: Vec<(String, String)>,
    /// Its encoded record, if it has left the hot state.
    pub archived_record: Option<Vec<u8>>,
}

/// One transaction, applied in the order of the fields.
#[derive(Clone, Debug, Default)]
pub struct Update {
    /// New and changed experiments.
    pub jobs: Vec<Job>,
    /// Archived audit entries: experiment, sequence number and encoded entry.
    pub history: Vec<(Id, u64, Vec<u8>)>,
    /// Changes; those that the index already holds are skipped.
    pub changes: Vec<Arc<Change>>,
    /// Entities to delete.
    pub erased: Vec<Id>,
    /// What the index holds afterwards.
    pub progress: Progress,
}

pub(crate) fn key(id: Id) -> i64 {
    signed(id.bits())
}

fn time(at: Option<Timestamp>) -> Option<i64> {
    at.map(|at| signed(at.0))
}

/// The column that an attribute also sets.
fn column_of(attribute: &str) -> Option<&'static str> {
    Some(match attribute {
        Entity::QUEUE => "task_queue",
        Entity::SOURCE_ID => "source_id",
        Entity::SOURCE_USER => "user",
        Entity::SOURCE_CREATED => "created",
        Entity::SOURCE_UPDATED => "updated",
        _ => return None,
    })
}

/// The metrics of a run that muster executes, as read from its records.
#[derive(Clone, Debug)]
pub struct Summarized {
    /// The run.
    pub id: Id,
    /// Taken when the run was loaded.
    pub ticket: Ticket,
    /// No attempt runs and no journal is open, so they stay as they are until the run changes.
    pub is_final: bool,
    /// All of its metrics.
    pub metrics: Vec<(String, Summary)>,
}

struct Writer<'a>(&'a Connection, Ticket);

impl Index {
    /// Applies an update.
    ///
    /// # Errors
    /// The database cannot be written.
    pub fn update(&mut self, update: Update) -> Result<(), Error> {
        let ticket = self.ticket();
        let transaction = self.connection.transaction()?;
        let writer = Writer(&transaction, ticket);
        for job in &update.jobs {
            writer.job(job)?;
        }
        for (id, sequence, entry) in &update.history {
            writer.run(
                "INSERT OR IGNORE INTO archived_history VALUES (?, ?, ?)",
                (key(*id), signed(*sequence), entry),
            )?;
        }
        for change in update
            .changes
            .iter()
            .filter(|change| change.sequence > self.progress.sequence)
        {
            writer.change(change)?;
        }
        for id in &update.erased {
            writer.erase(key(*id))?;
        }
        let new = update.progress;
        if new != self.progress {
            writer.run(
                "UPDATE progress SET (history, experiment_archives, ledger_archives, change_archives, sequence, erasures) = (?, ?, ?, ?, ?, ?)",
                (&new.history, new.experiment_archives, new.ledger_archives, new.change_archives, signed(new.sequence), new.erasures),
            )?;
        }
        transaction.commit()?;
        self.progress = new;
        Ok(())
    }

    /// Merges the metrics in the journals of runs that muster does not execute. With `is_final`, the runs leave
    /// [`Self::unsummarized`].
    ///
    /// # Errors
    /// The database cannot be written.
    pub fn merge_metrics(
        &mut self,
        metrics: &[(Id, Vec<(String, Summary)>)],
        is_final: bool,
    ) -> Result<(), Error> {
        let ticket = self.ticket();
        let transaction = self.connection.transaction()?;
        let writer = Writer(&transaction, ticket);
        for (id, summaries) in metrics {
            if is_final {
                writer.run(
                    "UPDATE entities SET changed_at = 0 WHERE id = ?",
                    [key(*id)],
                )?;
            }
            for (name, summary) in summaries {
                writer.merge_metric(key(*id), name, summary)?;
            }
        }
        Ok(transaction.commit()?)
    }

    /// Replaces the metrics of runs, unless a later read has done so.
    ///
    /// # Errors
    /// The database cannot be written.
    pub fn replace_metrics(&mut self, runs: &[Summarized]) -> Result<(), Error> {
        let transaction = self.connection.transaction()?;
        for run in runs {
            let (writer, id) = (Writer(&transaction, run.ticket), key(run.id));
            let is_current = writer.run(
                "UPDATE entities SET summarized_at = ?2, changed_at = iif(?3 AND changed_at < ?2, 0, changed_at)
                 WHERE id = ?1 AND summarized_at < ?2 AND (execution IS NOT NULL OR changed_at)",
                (id, run.ticket.0, run.is_final),
            )? > 0;
            if is_current {
                writer.clear(id, METRICS)?;
                for (name, summary) in &run.metrics {
                    writer.set_metric(id, name, summary)?;
                }
            }
        }
        Ok(transaction.commit()?)
    }
}

impl Writer<'_> {
    fn run(&self, sql: &str, values: impl Params) -> rusqlite::Result<usize> {
        self.0.prepare_cached(sql)?.execute(values)
    }

    /// Once a run has changes of its own, they set its status and times.
    fn job(&self, job: &Job) -> rusqlite::Result<()> {
        let id = key(job.id);
        let (created, started, ended) = (signed(job.created.0), time(job.started), time(job.ended));
        let inserted = self.run(
            "INSERT OR IGNORE INTO entities (id, kind, position, name, submitted_name, user, execution, sweep, created, updated)
             VALUES (?1, ?2, ?3, ?4, ?4, ?5, ?1, ?6, ?7, ?7)",
            params![id, Kind::Run as u8, signed(job.position.0), job.name, job.user, job.sweep, created],
        )?;
        for (name, value) in job.parameters.iter().filter(|_| inserted > 0) {
            self.set_text(id, PARAMETERS, name, value)?;
        }
        self.run(
            "UPDATE entities SET job_state = ?2, job_queue = ?3, changed_at = iif(?4, ?5, changed_at)
             WHERE id = ?1 AND ((job_state, job_queue) IS NOT (?2, ?3) OR ?6)",
            (
                id,
                job.state,
                &job.queue,
                job.attempts > 0,
                self.1.0,
                job.attempts > 0 && (ended.is_none() || job.has_late_records),
            ),
        )?;
        self.run(
            "UPDATE entities SET status = ?2, started = ?3, ended = ?4, updated = coalesce(?4, ?3, created)
             WHERE id = ?1 AND revision = 0 AND (status, started, ended) IS NOT (?2, ?3, ?4)",
            (id, job.status.word(), started, ended),
        )?;
        // A rebuild sees only the job's last attempt, so an index that has seen earlier ones must not keep their start.
        self.run(
            "UPDATE entities SET started = ?2 WHERE id = ?1 AND NOT has_own_start AND started IS NOT ?2",
            (id, started),
        )?;
        if let Some(record) = &job.archived_record {
            self.run(
                "INSERT OR REPLACE INTO archived_experiments VALUES (?, ?)",
                (id, record),
            )?;
        }
        Ok(())
    }

    fn change(&self, change: &Change) -> rusqlite::Result<()> {
        let (id, at) = (key(change.id), signed(change.at.0));
        if let Some(kind) = change.creates {
            // During a rebuild, the experiment that executes it has already made the row.
            self.run(
                "INSERT INTO entities (id, kind, position, user, created, updated, has_own_start) VALUES (?1, ?2, ?3, ?4, ?5, ?5, 1)
                 ON CONFLICT DO UPDATE SET (position, user, created, status, execution, started, ended, has_own_start)
                     = (?3, ?4, ?5, 'draft', NULL, NULL, NULL, 1)",
                (id, kind as u8, signed(change.index.0), &change.user, at),
            )?;
        }
        // One bit for each kind of entity whose content it leaves as it is.
        let annotated: u32 = (Kind::ALL.into_iter())
            .filter(|kind| change.edits.iter().all(|edit| edit.is_annotation(*kind)))
            .map(|kind| 1 << kind as u8)
            .sum();
        if self.run(
            "UPDATE entities SET revision = ?, updated = ?,
                 content_updated = iif((? >> kind) & 1, coalesce(content_updated, updated), NULL) WHERE id = ?",
            (change.revision, at, annotated, id),
        )? == 0
        {
            return Ok(()); // It was removed.
        }
        for edit in &change.edits {
            self.edit(id, change, edit)?;
        }
        let outdates = |edit: &Edit| {
            edit.is_bookkeeping()
                || matches!(
                    edit,
                    Edit::Status(_) | Edit::Execution(_) | Edit::ClearEvents
                )
        };
        let changes_lineage = |edit: &Edit| {
            matches!(edit, Edit::Set(Section::Attribute, name, _)
                if name == Entity::CONTINUED_BY || name == Entity::PARAMETERS_CHANGED_IN)
        };
        if change.edits.iter().any(changes_lineage) {
            self.run(
                "UPDATE entities SET changed_at = ?2 WHERE id = ?1",
                (id, self.1.0),
            )?;
        } else if change.edits.iter().any(outdates) {
            // Only a run with attempts is summarized from its records.
            self.run(
                "UPDATE entities SET (changed_at, summarized_at) = (
                     SELECT iif(has_attempts, ?2, 0), iif(has_attempts, summarized_at, 0) FROM (
                         SELECT execution IS NOT NULL OR EXISTS (SELECT 1 FROM details WHERE id = ?1 AND section = ?3 AND name = ?4)
                         AS has_attempts))
                 WHERE id = ?1 AND (execution IS NOT NULL OR changed_at OR summarized_at)",
                (id, self.1.0, ATTRIBUTES.1, Entity::CONTINUED_BY),
            )?;
        }
        Ok(())
    }

    fn edit(&self, id: i64, change: &Change, edit: &Edit) -> rusqlite::Result<()> {
        match edit {
            Edit::Name(name) => self.set_column(id, "name", name),
            Edit::Notes(notes) => self.set_column(id, "notes", notes),
            Edit::Project(project) => self.set_column(id, "project", &project.map(key)),
            Edit::Parent(parent) => self.set_column(id, "parent", &parent.map(key)),
            Edit::Execution(execution) => self.set_column(id, "execution", &execution.map(key)),
            Edit::Status(status) => self.set_column(id, "status", &status.word()),
            Edit::Started(at) => {
                self.set_column(id, "has_own_start", &true)?;
                self.set_column(id, "started", &time(*at))
            }
            Edit::Ended(at) => self.set_column(id, "ended", &time(*at)),
            Edit::Archived(archived) => self.set_column(id, "archived", archived),
            Edit::Set(Section::Attribute, name, Some(text)) if name == Entity::REPLACED => self
                .run(
                    "INSERT OR REPLACE INTO replaced VALUES (?, ?, ?)",
                    (signed(change.index.0), id, text),
                )
                .map(drop),
            Edit::Set(section, name, value) => {
                if let Some(column) = column_of(name).filter(|_| *section == Section::Attribute) {
                    self.set_column(id, column, value)?;
                }
                match value {
                    Some(value) => self.set_text(id, place_of(*section), name, value),
                    None => self.unset(id, place_of(*section), name),
                }
            }
            Edit::File(path, Some(file)) => {
                self.set(id, FILES, path, &file.hash.to_string(), &signed(file.bytes))
            }
            Edit::File(path, None) => self.unset(id, FILES, path),
            Edit::Metric(name, summary) => self.merge_metric(id, name, summary),
            Edit::Segment(hash) => self.set(
                id,
                SEGMENTS,
                &hash.to_string(),
                &hash.to_string(),
                &signed(change.sequence),
            ),
            Edit::Writer(node, true) => self.set_text(id, WRITERS, node.as_str(), ""),
            Edit::Writer(node, false) => self.unset(id, WRITERS, node.as_str()),
            Edit::ClearEvents => self.clear(id, METRICS).and(self.clear(id, SEGMENTS)),
            Edit::Remove => self.remove(id),
        }
    }

    fn set_column(&self, id: i64, column: &str, value: &dyn ToSql) -> rusqlite::Result<()> {
        self.run(
            &format!("UPDATE entities SET {column} = ? WHERE id = ?"),
            (value, id),
        )
        .map(drop)
    }

    fn set(
        &self,
        id: i64,
        (table, section): Place,
        name: &str,
        value: &dyn ToSql,
        number: &dyn ToSql,
    ) -> rusqlite::Result<()> {
        let sql = format!(
            "INSERT OR REPLACE INTO {table} (id, section, name, value, number) VALUES (?, {section}, ?, ?, ?)"
        );
        self.run(&sql, (id, name, value, number)).map(drop)
    }

    fn set_text(&self, id: i64, place: Place, name: &str, value: &str) -> rusqlite::Result<()> {
        let number = value.parse::<f64>().ok(); // Most texts are not numbers.
        self.set(id, place, name, &value, &number)
    }

    fn unset(&self, id: i64, (table, section): Place, name: &str) -> rusqlite::Result<()> {
        self.run(
            &format!("DELETE FROM {table} WHERE id = ? AND section = {section} AND name = ?"),
            (id, name),
        )
        .map(drop)
    }

    fn clear(&self, id: i64, (table, section): Place) -> rusqlite::Result<()> {
        self.run(
            &format!("DELETE FROM {table} WHERE id = ? AND section = {section}"),
            [id],
        )
        .map(drop)
    }

    /// Does nothing for an entity that was erased meanwhile, or whose metrics are derived from its records.
    fn merge_metric(&self, id: i64, name: &str, summary: &Summary) -> rusqlite::Result<()> {
        let mut select = self.0.prepare_cached(
            "SELECT f.value FROM entities e LEFT JOIN fields f ON f.id = e.id AND f.section = 2 AND f.name = ?2
             WHERE e.id = ?1 AND NOT e.summarized_at",
        )?;
        let read = |row: &Row<'_>| match row.get_ref(0)? {
            ValueRef::Null => Ok(None),
            _ => decoded::<Summary>(row, 0).map(Some),
        };
        let Some(known) = select.query_row((id, name), read).optional()? else {
            return Ok(());
        };
        let mut merged = known.unwrap_or(*summary);
        merged.merge(summary);
        if known == Some(merged) {
            return Ok(());
        }
        self.set_metric(id, name, &merged)
    }

    /// SQLite stores NaN as NULL, so it matches no comparison and sorts last.
    fn set_metric(&self, id: i64, name: &str, summary: &Summary) -> rusqlite::Result<()> {
        let values = (
            id,
            name,
            codec::encode(summary),
            summary.last.value(),
            summary.min(),
            summary.max(),
        );
        self.run(
            "INSERT OR REPLACE INTO fields VALUES (?, 2, ?, ?, ?, ?, ?)",
            values,
        )
        .map(drop)
    }

    /// The audit log still shows its edits, and an erasure can still find it by the ids in its attributes.
    fn remove(&self, id: i64) -> rusqlite::Result<()> {
        self.run(
            "INSERT OR REPLACE INTO removed SELECT ?1, group_concat(value, ' ') FROM details WHERE id = ?1 AND section = ?2",
            (id, ATTRIBUTES.1),
        )?;
        self.delete(id, &["entities", "fields", "details"])
    }

    fn erase(&self, id: i64) -> rusqlite::Result<()> {
        self.delete(
            id,
            &[
                "entities",
                "fields",
                "details",
                "replaced",
                "removed",
                "archived_experiments",
            ],
        )
    }

    fn delete(&self, id: i64, tables: &[&str]) -> rusqlite::Result<()> {
        tables.iter().try_for_each(|table| {
            self.run(&format!("DELETE FROM {table} WHERE id = ?"), [id])
                .map(drop)
        })
    }
}
