//! Loads entities and answers the fixed questions that the service asks.

use std::collections::BTreeMap;
use std::str::FromStr;

use rusqlite::{OptionalExtension as _, Params, Row};
use serde::de::DeserializeOwned;
use tracking::{Entity, File, Id, Kind, Part, Status};
use types::{BlobHash, LogIndex, NodeId, Timestamp, codec};

use crate::error::damaged;
use crate::schema::{
    ATTRIBUTES, FILES, METRICS, PARAMETERS, Place, SEGMENTS, TAGS, WRITERS, signed,
};
use crate::write::key;
use crate::{Error, Index, Ticket};

/// A sweep, as far as its members describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// Its id.
    pub id: String,
    /// The name of a member.
    pub name: String,
    /// Its owner.
    pub user: String,
    /// When it was submitted.
    pub created: Timestamp,
    /// The number of members in each state.
    pub states: Vec<(String, u64)>,
    /// The parameters that differ between members, each with its values separated by commas.
    pub varied: Vec<(String, String)>,
}

pub(crate) fn id_of(key: i64) -> Id {
    Id::from_bits(key.unsigned_abs())
}

fn time_of(milliseconds: i64) -> Timestamp {
    Timestamp(milliseconds.unsigned_abs())
}

pub(crate) fn decoded<T: DeserializeOwned>(row: &Row<'_>, column: usize) -> rusqlite::Result<T> {
    codec::decode(row.get_ref(column)?.as_blob()?, codec::MAX_MESSAGE_BYTES).map_err(damaged)
}

fn parsed<T: FromStr<Err: std::fmt::Display>>(row: &Row<'_>, column: usize) -> rusqlite::Result<T> {
    row.get_ref(column)?.as_str()?.parse().map_err(damaged)
}

fn entity_of(row: &Row<'_>) -> rusqlite::Result<Entity> {
    let kind = Kind::ALL.get(usize::from(row.get::<_, u8>(1)?));
    let word = row.get_ref(9)?.as_str()?;
    let status = Status::ALL.into_iter().find(|status| status.word() == word);
    let number = |column: usize| row.get::<_, Option<i64>>(column);
    Ok(Entity {
        id: id_of(row.get(0)?),
        kind: *kind.ok_or_else(|| damaged("unknown kind"))?,
        revision: row.get(2)?,
        name: row.get(3)?,
        user: row.get(4)?,
        notes: row.get(5)?,
        project: number(6)?.map(id_of),
        parent: number(7)?.map(id_of),
        execution: number(8)?.map(id_of),
        status: status.ok_or_else(|| damaged("unknown status"))?,
        archived: row.get(10)?,
        created: time_of(row.get(11)?),
        updated: time_of(row.get(12)?),
        content_updated: number(15)?.map(time_of),
        started: number(13)?.map(time_of),
        ended: number(14)?.map(time_of),
        parameters: BTreeMap::new(),
        tags: BTreeMap::new(),
        attributes: BTreeMap::new(),
        metrics: BTreeMap::new(),
        files: BTreeMap::new(),
        segments: Vec::new(),
        writers: Vec::new(),
    })
}

impl Index {
    pub(crate) fn rows<T, C: FromIterator<T>>(
        &self,
        sql: &str,
        values: impl Params,
        read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<C, Error> {
        let mut statement = self.connection.prepare_cached(sql)?;
        let rows: rusqlite::Result<C> = statement.query_map(values, read)?.collect();
        Ok(rows?)
    }

    /// The entity with this id, of any kind.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn entity(&self, id: Id, parts: &[Part]) -> Result<Option<Entity>, Error> {
        let mut select = self.connection.prepare_cached(
            "SELECT id, kind, revision, name, user, notes, project, parent, execution, status, archived, created, updated,
                    started, ended, content_updated FROM entities WHERE id = ?",
        )?;
        let Some(mut entity) = select.query_row([key(id)], entity_of).optional()? else {
            return Ok(None);
        };
        let text = |row: &Row<'_>| row.get(1);
        for part in parts {
            match part {
                Part::Parameters => entity.parameters = self.section(id, PARAMETERS, "", text)?,
                Part::Tags => entity.tags = self.section(id, TAGS, "", text)?,
                Part::Attributes(prefix) => entity
                    .attributes
                    .extend(self.section(id, ATTRIBUTES, prefix, text)?),
                Part::Metrics => {
                    entity.metrics = self.section(id, METRICS, "", |row| decoded(row, 1))?
                }
                Part::Files(prefix) => {
                    entity.files = self.section(id, FILES, prefix, |row| {
                        let bytes = row.get::<_, i64>(2)?.unsigned_abs();
                        Ok(File {
                            hash: parsed(row, 1)?,
                            bytes,
                        })
                    })?;
                }
                Part::Events => {
                    for name in [Entity::CONTINUED_BY, Entity::PARAMETERS_CHANGED_IN] {
                        let found = self.section(id, ATTRIBUTES, name, text)?;
                        entity.attributes.extend(found);
                    }
                    let names =
                        "SELECT name FROM details WHERE id = ? AND section = ? ORDER BY number";
                    entity.segments =
                        self.rows(names, (key(id), SEGMENTS.1), |row| parsed(row, 0))?;
                    entity.writers =
                        self.rows(names, (key(id), WRITERS.1), |row| parsed(row, 0))?;
                }
            }
        }
        Ok(Some(entity))
    }

    /// A file of the entity that is below `path`, or in the place of one of its directories.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn conflicting_file(&self, id: Id, path: &str) -> Result<Option<String>, Error> {
        let (table, section) = FILES;
        let sql = format!(
            "SELECT name FROM {table} WHERE id = ? AND section = {section} AND name BETWEEN ? AND ? LIMIT 1"
        );
        let directories = (path.match_indices('/')).map(|(end, _)| (&path[..end], &path[..end]));
        let (first, last) = (format!("{path}/"), format!("{path}/{}", char::MAX));
        for (from, to) in directories.chain([(first.as_str(), last.as_str())]) {
            let mut found: Vec<String> = self.rows(&sql, (key(id), from, to), |row| row.get(0))?;
            if !found.is_empty() {
                return Ok(found.pop());
            }
        }
        Ok(None)
    }

    fn section<T>(
        &self,
        id: Id,
        (table, section): Place,
        prefix: &str,
        read: impl Fn(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<BTreeMap<String, T>, Error> {
        let sql = format!(
            "SELECT name, value, CAST(number AS INT) FROM {table} WHERE id = ? AND section = {section} AND name BETWEEN ? AND ?"
        );
        let end = format!("{prefix}{}", char::MAX);
        self.rows(&sql, (key(id), prefix, end), |row| {
            Ok((row.get(0)?, read(row)?))
        })
    }

    /// The runs that `text` can mean: the one with this id, here or where it was imported from, else the newest that has or was submitted with this name, else up to eight whose ids start
    /// with it.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn resolve(&self, text: &str) -> Result<Vec<Id>, Error> {
        let id = |row: &Row<'_>| row.get(0).map(id_of);
        if let Some(imported) = self.by_source_id(text)?
            && self
                .entity(imported, &[])?
                .is_some_and(|entity| entity.kind == Kind::Run)
        {
            return Ok(vec![imported]);
        }
        let by_prefix: Vec<Id> =
            match (format!("{text:0<8}").parse(), format!("{text:z<8}").parse()) {
                (Ok(low), Ok(high)) if !text.is_empty() => self.rows(
                    "SELECT id FROM entities WHERE id BETWEEN ? AND ? AND +kind = 0 LIMIT 8",
                    (key(low), key(high)),
                    id,
                )?,
                _ => Vec::new(),
            };
        if text.len() == 8 && !by_prefix.is_empty() {
            return Ok(by_prefix);
        }
        let newest = "SELECT id, position FROM entities INDEXED BY by_name WHERE kind = 0 AND name = ?1 UNION ALL
                      SELECT id, position FROM entities INDEXED BY by_submitted_name WHERE submitted_name = ?1 AND submitted_name != name
                      ORDER BY position DESC, id DESC LIMIT 1";
        let named: Vec<(Id, i64)> = self.rows(newest, [text], |row| Ok((id(row)?, row.get(1)?)))?;
        // A sweep that is newer has taken the name. Its first member is `NAME.1`.
        let sweeps = "SELECT position FROM entities INDEXED BY by_name WHERE kind = 0 AND name = ? AND +sweep IS NOT NULL";
        let sweeps: Vec<i64> = self.rows(sweeps, [format!("{text}.1")], |row| row.get(0))?;
        Ok(match named.first() {
            first if sweeps.iter().max() > first.map(|(_, position)| position) => Vec::new(),
            Some((id, _)) => vec![*id],
            None => by_prefix,
        })
    }

    /// The entity that had this id on the server from which it was imported. Shorter ids than a UUID are not unique.
    pub(crate) fn by_source_id(&self, text: &str) -> Result<Option<Id>, Error> {
        if text.len() < 32 {
            return Ok(None);
        }
        let sql = "SELECT id FROM entities WHERE source_id = ?1 UNION ALL
            SELECT e.id FROM entities e CROSS JOIN details d WHERE e.kind = ?2 AND d.id = e.id AND d.section = ?3 AND d.name = ?4 || ?1
            LIMIT 1";
        let values = (text, Kind::Project as u8, ATTRIBUTES.1, Entity::JOINED);
        let found: Vec<i64> = self.rows(sql, values, |row| row.get(0))?;
        Ok(found.first().copied().map(id_of))
    }

    /// The record of an archived experiment.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn archived_record<T: DeserializeOwned>(&self, id: Id) -> Result<Option<T>, Error> {
        let mut select = self
            .connection
            .prepare_cached("SELECT record FROM archived_experiments WHERE id = ?")?;
        Ok(select
            .query_row([key(id)], |row| decoded(row, 0))
            .optional()?)
    }

    /// The audit entries of an experiment whose sequence numbers are below `end`, oldest first.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn archived_history<T: DeserializeOwned>(&self, id: Id, end: u64) -> Result<Vec<T>, Error> {
        let sql =
            "SELECT entry FROM archived_history WHERE id = ? AND sequence < ? ORDER BY sequence";
        self.rows(sql, (key(id), signed(end)), |row| decoded(row, 0))
    }

    /// Every blob that an entity other than `except` references.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn blobs(&self, except: &[Id]) -> Result<Vec<BlobHash>, Error> {
        let sql = "SELECT id, value FROM details WHERE section IN (?, ?)";
        let all: Vec<(Id, BlobHash)> = self.rows(sql, (FILES.1, SEGMENTS.1), |row| {
            Ok((id_of(row.get(0)?), parsed(row, 1)?))
        })?;
        Ok(all
            .into_iter()
            .filter(|(id, _)| !except.contains(id))
            .map(|(_, hash)| hash)
            .collect())
    }

    /// The entities with events in a journal, each with the node that has the journal.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn writers(&self) -> Result<Vec<(Id, NodeId)>, Error> {
        let sql = "SELECT id, name FROM details INDEXED BY by_writer WHERE section = 6";
        self.rows(sql, [], |row| Ok((id_of(row.get(0)?), parsed(row, 1)?)))
    }

    /// As [`Self::unsummarized_since`], whenever they were last read.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn unsummarized(&self, scope: Option<&[Id]>) -> Result<Vec<Id>, Error> {
        self.unsummarized_since(scope, Ticket(i64::MAX))
    }

    /// The runs whose metrics may have changed, and have not been read from their records since `since`: all, or those in `scope`.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn unsummarized_since(
        &self,
        scope: Option<&[Id]>,
        since: Ticket,
    ) -> Result<Vec<Id>, Error> {
        const ALL: &str = "SELECT id FROM entities WHERE changed_at AND summarized_at < ?";
        let id = |row: &Row<'_>| row.get(0).map(id_of);
        let Some(scope) = scope else {
            return self.rows(ALL, [since.0], id);
        };
        let mut select = self
            .connection
            .prepare_cached(&format!("{ALL} AND id = ?"))?;
        let found = (scope.iter()).filter_map(|one| {
            select
                .query_row((since.0, key(*one)), id)
                .optional()
                .transpose()
        });
        Ok(found.collect::<Result<_, _>>()?)
    }

    /// The logged models that have metrics from the run `id`, which their names say.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn evaluated_by(&self, id: Id) -> Result<Vec<Id>, Error> {
        let sql = "SELECT DISTINCT id FROM fields INDEXED BY by_metric WHERE section = 2 AND name > '@[' AND name < '@\\' AND instr(name, ?)";
        self.rows(sql, [id.to_string()], |row| row.get(0).map(id_of))
    }

    /// The removed entities, such as model versions, whose attributes named `id`.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn removed_naming(&self, id: Id) -> Result<Vec<Id>, Error> {
        let sql = "SELECT id FROM removed WHERE instr(attributes, ?)";
        self.rows(sql, [id.to_string()], |row| row.get(0).map(id_of))
    }

    /// What the change at this log index replaced.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn replaced(&self, index: LogIndex) -> Result<Option<String>, Error> {
        let mut select = self
            .connection
            .prepare_cached("SELECT text FROM replaced WHERE position = ?")?;
        Ok(select
            .query_row([signed(index.0)], |row| row.get(0))
            .optional()?)
    }

    /// The id of the newest sweep with this name. Its first member is `NAME.1`, and so are the copies of that.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn sweep_named(&self, name: &str) -> Result<Option<String>, Error> {
        let sql = "SELECT sweep FROM entities INDEXED BY by_name WHERE kind = 0 AND name = ? AND +sweep IS NOT NULL
                   ORDER BY position DESC LIMIT 1";
        let found: Vec<String> = self.rows(sql, [format!("{name}.1")], |row| row.get(0))?;
        Ok(found.into_iter().next())
    }

    /// Up to `limit` sweeps whose ids start with `prefix`, newest first.
    ///
    /// # Errors
    /// The database is damaged.
    pub fn sweeps(&self, prefix: &str, limit: u32) -> Result<Vec<Sweep>, Error> {
        let newest = "SELECT sweep, name, user, created, min(position) FROM entities INDEXED BY by_sweep
                      WHERE kind = 0 AND sweep BETWEEN ?1 AND ?1 || 'zzzzzzzzzz' GROUP BY sweep ORDER BY 5 DESC LIMIT ?2";
        let states = "SELECT state, count(*) FROM entities INDEXED BY by_sweep WHERE kind = 0 AND sweep = ? GROUP BY 1";
        let varied = "SELECT name, group_concat(value, ',' ORDER BY number, value) FROM (
                          SELECT DISTINCT f.name, f.value, f.number FROM entities e INDEXED BY by_sweep CROSS JOIN fields f
                          WHERE e.kind = 0 AND e.sweep = ? AND f.id = e.id AND f.section = 0)
                      GROUP BY name HAVING count(*) > 1";
        let mut sweeps: Vec<Sweep> = self.rows(newest, (prefix, limit), |row| {
            Ok(Sweep {
                id: row.get(0)?,
                name: row.get(1)?,
                user: row.get(2)?,
                created: time_of(row.get(3)?),
                states: Vec::new(),
                varied: Vec::new(),
            })
        })?;
        for sweep in &mut sweeps {
            sweep.states = self.rows(states, [&sweep.id], |row| {
                Ok((row.get(0)?, row.get::<_, i64>(1)?.unsigned_abs()))
            })?;
            sweep.varied = self.rows(varied, [&sweep.id], |row| Ok((row.get(0)?, row.get(1)?)))?;
        }
        Ok(sweeps)
    }
}
