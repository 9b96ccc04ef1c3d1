//! Runs a query one page at a time.

mod statement;

use rusqlite::params_from_iter;
use rusqlite::types::Value;
use tracking::Entity;
use tracking::query::{Field, Page, Query};

use self::statement::{Rows, Statement};
use crate::read::id_of;
use crate::{Error, Index, cursor};

/// Most entities in a page.
const MAX_PAGE: usize = 5_000;
/// A page ends at this estimated size, because a reply between nodes holds 8 MiB.
const PAGE_BYTES: usize = 5 << 20;

impl Index {
    /// One page of matches.
    ///
    /// # Errors
    /// The query is invalid, or the database is damaged.
    pub fn search(&self, query: &Query) -> Result<Page, Error> {
        let limit = query.limit.clamp(1, MAX_PAGE);
        // With a metric as the first key, its index yields rows in order and the scan stops at the end of the page.
        let by_metric = query
            .order
            .first()
            .is_some_and(|order| matches!(order.field, Field::Metric(_)));
        let passes: &[Rows] = if by_metric {
            &[Rows::WithFirstKey, Rows::WithoutFirstKey]
        } else {
            &[Rows::All]
        };
        let mut rows: Vec<(i64, Vec<Value>)> = Vec::new();
        for pass in passes {
            if rows.len() > limit {
                break;
            }
            let statement = Statement::new(self, query, *pass)?;
            let keys = statement.key_count();
            let found: Vec<_> = self.rows(
                &statement.select(limit + 1 - rows.len()),
                params_from_iter(statement.values()),
                |row| {
                    let values: rusqlite::Result<_> =
                        (0..keys).map(|column| row.get(column)).collect();
                    Ok((row.get(keys - 1)?, values?))
                },
            )?;
            rows.extend(found);
        }
        let mut page = Page::default();
        let mut bytes = 0;
        for (number, (id, keys)) in rows.iter().enumerate() {
            let entity = self.entity(id_of(*id), &query.parts)?;
            bytes += entity.as_ref().map_or(0, Entity::size);
            page.entities.extend(entity);
            if number + 1 < rows.len() && (number + 1 == limit || bytes >= PAGE_BYTES) {
                page.cursor = Some(cursor::encode(keys));
                break;
            }
        }
        Ok(page)
    }

    /// Every match.
    ///
    /// # Errors
    /// As for [`Self::search`].
    pub fn all(&self, query: &Query) -> Result<Vec<Entity>, Error> {
        let (mut query, mut entities) = (query.clone(), Vec::new());
        loop {
            let page = self.search(&query)?;
            entities.extend(page.entities);
            query.cursor = page.cursor;
            if query.cursor.is_none() {
                return Ok(entities);
            }
        }
    }

    /// The number of matches after the query's cursor.
    ///
    /// # Errors
    /// As for [`Self::search`].
    pub fn count(&self, query: &Query) -> Result<u64, Error> {
        let statement = Statement::new(self, query, Rows::All)?;
        let count: i64 = self.connection.query_row(
            &statement.count(),
            params_from_iter(statement.values()),
            |row| row.get(0),
        )?;
        Ok(count.unsigned_abs())
    }
}
