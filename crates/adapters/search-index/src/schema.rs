//! The tables, and opening or rebuilding the database.

use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;

use rusqlite::Connection;
use tracking::Section;

use crate::Error;
use crate::error::damaged;

/// Raise it with any change to the tables or to what is written into them. An index of another version is rebuilt.
const VERSION: u32 = 7;

/// `state` is what `muster ls` shows: a scheduled experiment's own state while the run follows it. `fields` holds what
/// searches use; `details` holds large values, which would slow down a table without row ids.
///
/// The metrics of a run that muster executes are derived from its records. `changed_at` is the [`Ticket`] of the last change that
/// may have outdated them, or 0 if they are final. `summarized_at` is that of the read that they come from.
const SCHEMA: &str = "
CREATE TABLE progress (
    history TEXT NOT NULL, experiment_archives INT, ledger_archives INT, change_archives INT, sequence INT, erasures INT);
INSERT INTO progress VALUES ('', 0, 0, 0, 0, 0);
CREATE TABLE entities (
    id INTEGER PRIMARY KEY, kind INT NOT NULL, revision INT NOT NULL DEFAULT 0, position INT NOT NULL,
    name TEXT NOT NULL DEFAULT '', user TEXT NOT NULL, project INT, parent INT, execution INT, sweep TEXT, task_queue TEXT, job_queue TEXT,
    status TEXT NOT NULL DEFAULT 'draft', job_state TEXT, archived INT NOT NULL DEFAULT 0,
    created INT NOT NULL, updated INT NOT NULL, content_updated INT, started INT, ended INT, has_own_start INT NOT NULL DEFAULT 0,
    changed_at INT NOT NULL DEFAULT 0, summarized_at INT NOT NULL DEFAULT 0, submitted_name TEXT, source_id TEXT,
    state TEXT AS (CASE WHEN execution = id THEN coalesce(job_state, status) ELSE status END),
    queue TEXT AS (iif(execution = id AND job_queue != 'default', job_queue, coalesce(task_queue, job_queue))),
    notes TEXT NOT NULL DEFAULT '');
CREATE INDEX by_position ON entities (kind, position);
CREATE INDEX by_start ON entities (kind, started);
CREATE INDEX by_name ON entities (kind, name);
CREATE INDEX by_status ON entities (kind, status);
CREATE INDEX by_parent ON entities (kind, parent) WHERE parent IS NOT NULL;
CREATE INDEX by_sweep ON entities (kind, sweep) WHERE sweep IS NOT NULL;
CREATE INDEX to_summarize ON entities (id) WHERE changed_at;
CREATE INDEX by_submitted_name ON entities (submitted_name) WHERE submitted_name != name;
CREATE INDEX by_source_id ON entities (source_id) WHERE source_id IS NOT NULL;
CREATE TABLE fields (
    id INT, section INT, name TEXT, value, number REAL, min REAL, max REAL, PRIMARY KEY (id, section, name)) WITHOUT ROWID;
CREATE INDEX by_metric ON fields (name, number) WHERE section = 2;
CREATE TABLE details (id INT, section INT, name TEXT, number REAL, value, UNIQUE (id, section, name));
CREATE INDEX by_writer ON details (id) WHERE section = 6;
CREATE TABLE replaced (position INTEGER PRIMARY KEY, id INT NOT NULL, text TEXT NOT NULL);
CREATE INDEX by_replaced ON replaced (id);
CREATE TABLE removed (id INTEGER PRIMARY KEY, attributes TEXT);
CREATE TABLE archived_experiments (id INTEGER PRIMARY KEY, record BLOB NOT NULL);
CREATE TABLE archived_history (id INT, sequence INT, entry BLOB NOT NULL, PRIMARY KEY (id, sequence)) WITHOUT ROWID;
";

/// A table and a value of its `section` column.
pub(crate) type Place = (&'static str, u8);

pub(crate) const PARAMETERS: Place = ("fields", 0);
pub(crate) const TAGS: Place = ("fields", 1);
/// `value` is the encoded summary, and `number` its last value.
pub(crate) const METRICS: Place = ("fields", 2);
pub(crate) const ATTRIBUTES: Place = ("details", 3);
/// `value` is the hash, and `number` the size.
pub(crate) const FILES: Place = ("details", 4);
/// `name` and `value` are the hash, and `number` orders them.
pub(crate) const SEGMENTS: Place = ("details", 5);
pub(crate) const WRITERS: Place = ("details", 6);

pub(crate) const fn place_of(section: Section) -> Place {
    match section {
        Section::Parameter => PARAMETERS,
        Section::Tag => TAGS,
        Section::Attribute => ATTRIBUTES,
    }
}

/// SQLite's integers are signed.
pub(crate) fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// How much of the replicated history the index holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The cluster and its incarnation.
    pub history: String,
    /// Archives of experiments that were read.
    pub experiment_archives: u32,
    /// Archives of the audit log that were read.
    pub ledger_archives: u32,
    /// Archives of changes that were read.
    pub change_archives: u32,
    /// The sequence number of the newest change.
    pub sequence: u64,
    /// Erasures that were applied.
    pub erasures: u32,
}

/// Orders changes and reads of runs' records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket(pub(crate) i64);

/// The open database.
#[derive(Debug)]
pub struct Index {
    pub(crate) connection: Connection,
    pub(crate) progress: Progress,
    last_ticket: i64,
}

impl Index {
    /// Opens the index in `directory`. One that is damaged or of another version is replaced by an empty one.
    ///
    /// # Errors
    /// Not even a database in memory can be created.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        Self::on_disk(directory).or_else(|error| {
            tracing::info!(%error, "rebuilding the search index");
            Self::create(directory, false)
        })
    }

    /// Replaces the index by an empty one. It is held in memory if `in_memory` is set or the disk cannot be written.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn create(directory: &Path, in_memory: bool) -> Result<Self, Error> {
        if let Err(error) = fs::remove_dir_all(directory) {
            tracing::debug!(%error, "no search index removed");
        }
        if !in_memory {
            match Self::on_disk(directory) {
                Ok(index) => return Ok(index),
                Err(error) => {
                    tracing::warn!(%error, "the search index is held in memory until the next start")
                }
            }
        }
        Self::prepare(Connection::open_in_memory()?)
    }

    fn on_disk(directory: &Path) -> Result<Self, Error> {
        fs::create_dir_all(directory).map_err(damaged)?;
        let connection = Connection::open(directory.join("index.sqlite"))?;
        // A power failure may lose the newest transactions; `progress` is lost with them, so they are applied again.
        connection.execute_batch(
            "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;
             PRAGMA wal_autocheckpoint = 4000; PRAGMA journal_size_limit = 33554432; PRAGMA cache_size = -49152;",
        )?;
        let verdict: String =
            connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
        if verdict != "ok" {
            return Err(damaged(verdict).into());
        }
        Self::prepare(connection)
    }

    fn prepare(connection: Connection) -> Result<Self, Error> {
        connection.set_prepared_statement_cache_capacity(64);
        match connection.query_row("PRAGMA user_version", [], |row| row.get(0))? {
            0 => connection.execute_batch(&format!(
                "BEGIN; {SCHEMA} PRAGMA user_version = {VERSION}; COMMIT;"
            ))?,
            VERSION => {}
            other => return Err(damaged(format!("it has version {other}")).into()),
        }
        let progress = connection.query_row("SELECT * FROM progress", [], |row| {
            Ok(Progress {
                history: row.get(0)?,
                experiment_archives: row.get(1)?,
                ledger_archives: row.get(2)?,
                change_archives: row.get(3)?,
                sequence: row.get::<_, i64>(4)?.unsigned_abs(),
                erasures: row.get(5)?,
            })
        })?;
        let stored: i64 = connection.query_row(
            "SELECT coalesce(max(max(changed_at, summarized_at)), 0) FROM entities",
            [],
            |row| row.get(0),
        )?;
        // The time keeps tickets in order when the index is rebuilt during a read.
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        Ok(Self {
            connection,
            progress,
            last_ticket: stored.max(i64::try_from(now).unwrap_or_default()),
        })
    }

    /// A ticket that is later than all before it.
    pub const fn ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        Ticket(self.last_ticket)
    }

    /// How much the index holds.
    #[must_use]
    pub const fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Rewrites the database, so that deleted rows are in none of its files.
    ///
    /// # Errors
    /// The disk cannot be written.
    pub fn vacuum(&self) -> Result<(), Error> {
        Ok(self
            .connection
            .execute_batch("VACUUM; PRAGMA wal_checkpoint(TRUNCATE);")?)
    }
}
