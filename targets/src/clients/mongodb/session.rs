//! The workloads' requests as MongoDB commands. A register or a list is a document with the field `value`.

use async_trait::async_trait;
use bson::{Bson, Document, Uuid, doc};
use checkers::Value;

use super::Concerns;
use super::definite::of_commit;
use super::wire::{checked, exchange, number};
use crate::clients::definite::ErrorClass;
use crate::clients::error::ClientError;
use crate::clients::interactive::Session;
use crate::clients::socket::Socket;
use crate::clients::store::{Request, Step, from_text, to_text};

const REGISTERS: &str = "registers";
const SET: &str = "set";
const LISTS: &str = "lists";
const TABLES: [&str; 2] = ["table0", "table1"];
const COLLECTIONS: [&str; 5] = [REGISTERS, SET, LISTS, TABLES[0], TABLES[1]];
const NO_SUCH_COLLECTION: i64 = 26;

/// Where the collections are.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) database: String,
    /// The start of their names.
    pub(super) prefix: String,
}

pub(super) struct MongoSession {
    place: Place,
    socket: Socket,
    concerns: Concerns,
    id: Uuid,
    transactions: i64,
    state: State,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Outside,
    /// The server learns of a transaction with its first command.
    Begun,
    Inside,
}

/// Integers keep their type, so that the server can increment them.
fn encode(value: &Value) -> Bson {
    value.as_int().map_or_else(|| to_text(value).into(), Bson::Int64)
}

fn decode(stored: Option<&Bson>) -> Value {
    match stored {
        None => Value::Nil,
        Some(Bson::Int64(number)) => Value::Int(*number),
        Some(Bson::String(text)) => from_text(text),
        Some(Bson::Array(items)) => Value::list(items.iter().map(|item| decode(Some(item)))),
        Some(other) => Value::from(other.to_string()),
    }
}

impl MongoSession {
    pub(super) fn new(socket: Socket, concerns: Concerns, place: Place) -> Self {
        MongoSession { place, socket, concerns, id: Uuid::new(), transactions: 0, state: State::Outside }
    }

    fn full_name(&self, collection: &str) -> String {
        format!("{}{collection}", self.place.prefix)
    }

    pub(super) async fn drop_collections(&mut self) -> Result<(), ClientError> {
        for collection in COLLECTIONS {
            let command = doc! {"drop": self.full_name(collection)};
            let answer = exchange(&mut self.socket, &self.place.database, command).await?;
            if number(&answer, "code") != Some(NO_SUCH_COLLECTION) {
                checked(answer)?;
            }
        }
        Ok(())
    }

    fn transaction(&self) -> Document {
        doc! {"lsid": {"id": self.id}, "txnNumber": self.transactions, "autocommit": false}
    }

    /// Runs a command in the open transaction. Outside one, it gets the fields of `alone`.
    async fn run(&mut self, mut command: Document, alone: Document) -> Result<Document, ClientError> {
        command.extend(if self.state == State::Outside { alone } else { self.transaction() });
        if self.state == State::Begun {
            command.extend(doc! {"startTransaction": true, "readConcern": self.concerns.of_transactions()});
            self.state = State::Inside;
        }
        checked(exchange(&mut self.socket, &self.place.database, command).await?)
    }

    async fn find(&mut self, collection: &str, filter: Document) -> Result<Vec<Document>, ClientError> {
        let collection = &self.full_name(collection);
        // Without a batch size, the first batch has only 101 documents.
        let command = doc! {"find": collection, "filter": filter, "batchSize": i32::MAX};
        let (mut answer, mut found) = (self.run(command, self.concerns.of_reads()).await?, Vec::new());
        loop {
            let cursor = answer.get_document("cursor").map_err(ClientError::unanswered)?;
            let batch = cursor.get_array("firstBatch").or_else(|_| cursor.get_array("nextBatch"));
            found.extend(
                batch.map_err(ClientError::unanswered)?.iter().filter_map(Bson::as_document).cloned(),
            );
            match number(cursor, "id").unwrap_or_default() {
                0 => return Ok(found),
                id => answer = self.run(doc! {"getMore": id, "collection": collection}, doc! {}).await?,
            }
        }
    }

    async fn read(&mut self, collection: &str, key: &str) -> Result<Value, ClientError> {
        Ok(decode(
            self.find(collection, doc! {"_id": key}).await?.first().and_then(|found| found.get("value")),
        ))
    }

    /// Returns the number of matching documents.
    async fn update(&mut self, collection: &str, update: Document) -> Result<i64, ClientError> {
        let command = doc! {"update": self.full_name(collection), "updates": [update]};
        let answer = self.run(command, self.concerns.of_writes()).await?;
        number(&answer, "n").ok_or_else(|| ClientError::unanswered(format!("unexpected answer {answer}")))
    }

    async fn upsert(
        &mut self,
        collection: &str,
        id: Bson,
        operator: &str,
        value: Bson,
    ) -> Result<Value, ClientError> {
        let update = doc! {"q": {"_id": id}, "u": {operator: {"value": value}}, "upsert": true};
        self.update(collection, update).await.map(|_| Value::Nil)
    }

    async fn end(&mut self, mut command: Document) -> Result<(), ClientError> {
        if self.state != State::Inside {
            return Ok(());
        }
        command.extend(self.transaction());
        checked(exchange(&mut self.socket, "admin", command).await?).map(drop)
    }
}

#[async_trait]
impl Session for MongoSession {
    async fn request(&mut self, request: Request<'_>) -> Result<Value, ClientError> {
        match request {
            Request::Read { key } => self.read(REGISTERS, key).await,
            Request::Elements => {
                Ok(Value::list(self.find(SET, doc! {}).await?.iter().map(|found| decode(found.get("_id")))))
            }
            Request::Write { key, value } => self.upsert(REGISTERS, key.into(), "$set", encode(value)).await,
            Request::Increment { key, by } => self.upsert(REGISTERS, key.into(), "$inc", by.into()).await,
            Request::Add { element } => self.upsert(SET, encode(element), "$set", true.into()).await,
            Request::CompareAndSet { key, from, to } => {
                let update =
                    doc! {"q": {"_id": key, "value": encode(from)}, "u": {"$set": {"value": encode(to)}}};
                let matched = self.update(REGISTERS, update).await?;
                (matched > 0).then_some(Value::Nil).ok_or_else(ClientError::cas_mismatch)
            }
            _ => Err(request.refusal()),
        }
    }

    async fn begin(&mut self) -> Result<(), ClientError> {
        self.transactions += 1;
        self.state = State::Begun;
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), ClientError> {
        let mut command = doc! {"commitTransaction": 1};
        command.extend(self.concerns.of_writes());
        self.end(command).await.map_err(of_commit)?;
        self.state = State::Outside;
        Ok(())
    }

    async fn roll_back(&mut self) -> Result<(), ClientError> {
        let ended = self.end(doc! {"abortTransaction": 1, "writeConcern": {"w": 1}}).await;
        self.state = State::Outside;
        // After most errors, the server has already aborted the transaction.
        ended.or_else(|error| if error.meaning == ErrorClass::Doubtful { Err(error) } else { Ok(()) })
    }

    async fn step(&mut self, step: Step<'_>) -> Result<Value, ClientError> {
        match step {
            Step::Read { key } => {
                self.read(LISTS, key).await.map(|list| if list.is_nil() { Value::list([]) } else { list })
            }
            Step::Append { key, element } => self.upsert(LISTS, key.into(), "$push", encode(element)).await,
        }
    }

    async fn create(&mut self, key: &str, value: &Value) -> Result<(), ClientError> {
        self.upsert(REGISTERS, key.into(), "$setOnInsert", encode(value)).await.map(drop)
    }

    async fn has_row(&mut self, table: usize, key: i64) -> Result<bool, ClientError> {
        Ok(!self.find(TABLES[table], doc! {"value": key}).await?.is_empty())
    }

    async fn insert_row(&mut self, table: usize, key: i64, id: i64) -> Result<(), ClientError> {
        self.upsert(TABLES[table], id.into(), "$set", key.into()).await.map(drop)
    }

    /// An index also creates its collection, and asking for it again is no error.
    async fn create_tables(&mut self) -> Result<(), ClientError> {
        for collection in COLLECTIONS {
            let field = if TABLES.contains(&collection) { "value" } else { "_id" };
            let index = doc! {"key": {field: 1}, "name": format!("{field}_")};
            let command = doc! {"createIndexes": self.full_name(collection), "indexes": [index]};
            self.run(command, doc! {"writeConcern": {"w": "majority"}}).await?;
        }
        Ok(())
    }

    fn is_open(&self) -> bool {
        self.socket.is_idle()
    }
}
