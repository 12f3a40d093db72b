//! The login of MongoDB.

use crate::clients::driver::Settings;
use crate::clients::socket::Socket;
use crate::clients::standing::Rebuff;

#[derive(Clone)]
pub(super) struct Login {
    user: String,
    /// The database that has the user.
    database: String,
}

impl Login {
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        Some(Login {
            user: settings.get("user").filter(|user| !user.is_empty())?,
            database: settings.get("auth_database").unwrap_or_else(|| "admin".to_owned()),
        })
    }

    pub(super) async fn perform(&self, _: &mut Socket) -> Result<(), Rebuff> {
        Err(Rebuff::Login(format!("the client cannot log in as `{}` in `{}`", self.user, self.database)))
    }
}
