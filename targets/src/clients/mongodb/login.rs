//! The SCRAM login of MongoDB.
//!
//! <https://github.com/mongodb/specifications/blob/master/source/auth/auth.md>

use bson::spec::BinarySubtype;
use bson::{Binary, Document, doc};
use md5::{Digest, Md5};
use sasl::client::Mechanism;
use sasl::client::mechanisms::Scram;
use sasl::common::ChannelBinding;
use sasl::common::scram::{ScramProvider, Sha1, Sha256};

use super::wire::{checked, exchange, number};
use crate::clients::driver::Settings;
use crate::clients::error::ClientError;
use crate::clients::socket::Socket;
use crate::clients::standing::Rebuff;

pub(super) const USUAL_AUTH_DATABASE: &str = "admin";
const SHA_256: &str = "SCRAM-SHA-256";
const AUTHENTICATION_FAILED: i64 = 18;

#[derive(Clone)]
pub(super) struct Login {
    user: String,
    password: String,
    /// The database that has the user.
    database: String,
}

fn refused(error: impl std::fmt::Display) -> Rebuff {
    Rebuff::Login(format!("the SCRAM login failed: {error}"))
}

fn payload(bytes: Vec<u8>) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes }
}

impl Login {
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        Some(Login {
            user: settings.get("user").filter(|user| !user.is_empty())?,
            password: settings.get("password").unwrap_or_default(),
            database: settings.get("auth_database").unwrap_or_else(|| USUAL_AUTH_DATABASE.to_owned()),
        })
    }

    pub(super) async fn perform(&self, socket: &mut Socket) -> Result<(), Rebuff> {
        if !self.has_sha_256(socket).await? {
            return self.converse::<Sha1>(socket, &self.digest()).await;
        }
        let password = stringprep::saslprep(&self.password);
        let password = password.map_err(|_| refused("the password has a forbidden character"))?;
        self.converse::<Sha256>(socket, &password).await
    }

    async fn has_sha_256(&self, socket: &mut Socket) -> Result<bool, ClientError> {
        let question = doc! {"isMaster": 1, "saslSupportedMechs": format!("{}.{}", self.database, self.user)};
        let hello = checked(exchange(socket, "admin", question).await?)?;
        let mut offered = hello.get_array("saslSupportedMechs").into_iter().flatten();
        Ok(offered.any(|name| name.as_str() == Some(SHA_256)))
    }

    async fn converse<Hash: ScramProvider + Send>(
        &self,
        socket: &mut Socket,
        password: &str,
    ) -> Result<(), Rebuff> {
        let user = self.user.replace('=', "=3D").replace(',', "=2C");
        let scram = Scram::<Hash>::new(user, password, ChannelBinding::None);
        let mut scram = scram.map_err(|_| refused("there are no random numbers"))?;
        let first = payload(scram.initial());
        let start = doc! {"saslStart": 1, "mechanism": scram.name(), "payload": first, "options": {"skipEmptyExchange": true}};
        let challenge = self.ask(socket, start).await?;

        let conversation = challenge.get_i32("conversationId").map_err(refused)?;
        let next =
            |bytes| doc! {"saslContinue": 1, "conversationId": conversation, "payload": payload(bytes)};
        let proof =
            scram.response(challenge.get_binary_generic("payload").map_err(refused)?).map_err(refused)?;
        let outcome = self.ask(socket, next(proof)).await?;
        scram.success(outcome.get_binary_generic("payload").map_err(refused)?).map_err(refused)?;
        // Servers before 4.4 wait for an empty message.
        if !outcome.get_bool("done").unwrap_or_default() {
            self.ask(socket, next(Vec::new())).await?;
        }
        Ok(())
    }

    /// Returns what SCRAM-SHA-1 takes in place of the password.
    fn digest(&self) -> String {
        let digest = Md5::digest(format!("{}:mongo:{}", self.user, self.password));
        digest.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    async fn ask(&self, socket: &mut Socket, command: Document) -> Result<Document, Rebuff> {
        let answer = exchange(socket, &self.database, command).await?;
        if number(&answer, "code") == Some(AUTHENTICATION_FAILED) {
            let Login { user, database, .. } = self;
            return Err(Rebuff::Login(format!(
                "authentication failed for `{user}` in the database `{database}`"
            )));
        }
        Ok(checked(answer)?)
    }
}
