//! Counts the connections of a PostgreSQL server.

use async_trait::async_trait;

use super::{PostgresConnection, client_error};
use crate::clients::census::{Census, Connections};
use crate::clients::error::ClientError;

const SETTINGS: [&str; 3] =
    ["max_connections", "the database's CONNECTION LIMIT", "the role's CONNECTION LIMIT"];
/// One row for each limit that is set: its index in [`SETTINGS`], its use and its value. Any user may read these.
const LIMITS: &str = "\
    SELECT 0::int8, (SELECT sum(numbackends) FROM pg_stat_database)::int8, \
        (current_setting('max_connections')::int8 - (SELECT coalesce(sum(setting::int8), 0) FROM pg_settings \
        WHERE name IN ('superuser_reserved_connections', 'reserved_connections')))::int8 \
    UNION ALL SELECT 1, (SELECT numbackends FROM pg_stat_database WHERE datid = d.oid), datconnlimit \
        FROM pg_database d WHERE datname = current_database() AND datconnlimit >= 0 \
    UNION ALL SELECT 2, (SELECT count(*) FROM pg_stat_activity WHERE usesysid = r.oid), rolconnlimit \
        FROM pg_roles r WHERE rolname = session_user AND rolconnlimit >= 0 AND NOT rolsuper";

#[async_trait]
impl Census for PostgresConnection {
    /// Returns the limit that leaves the fewest connections.
    async fn count(&mut self) -> Result<Option<Connections>, ClientError> {
        let rows = match self.client.query_typed(LIMITS, &[]).await {
            Ok(rows) => rows,
            // Compatible servers have other catalogs. The class 57 is that of a shutdown.
            Err(error) if error.code().is_some_and(|state| !state.code().starts_with("57")) => {
                return Ok(None);
            }
            Err(error) => return Err(client_error(error)),
        };
        let limits = rows.iter().filter_map(|row| {
            let number = |column: usize| u64::try_from(row.try_get::<_, i64>(column).ok()?).ok();
            let setting = SETTINGS.get(usize::try_from(number(0)?).ok()?)?;
            Some(Connections::of(number(1)?, number(2)?, setting))
        });
        Ok(limits.min_by_key(Connections::free))
    }
}
