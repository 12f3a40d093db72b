//! Counts the connections of a MySQL or MariaDB server.

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};

use super::{client_error, text};
use crate::clients::census::{Census, Connections};
use crate::clients::error::ClientError;

async fn number(connection: &mut Conn, statement: &str) -> Result<Option<u64>, ClientError> {
    match connection.query_first(statement).await {
        Ok(row) => Ok(row.and_then(|row| text(row, 1)?.parse().ok())),
        Err(Error::Server(_)) => Ok(None),
        Err(error) => Err(client_error(error)),
    }
}

#[async_trait]
impl Census for Conn {
    async fn count(&mut self) -> Result<Option<Connections>, ClientError> {
        let open = number(self, "SHOW GLOBAL STATUS LIKE 'Threads_connected'").await?;
        let limit = number(self, "SHOW GLOBAL VARIABLES LIKE 'max_connections'").await?;
        Ok(open.zip(limit).map(|(open, limit)| Connections::of(open, limit, "max_connections")))
    }
}
