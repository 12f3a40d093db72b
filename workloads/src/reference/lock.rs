//! A lock with leases and fencing tokens. It can be shared by readers, and is reentrant.

use std::time::Duration;

use checkers::Value;

use super::request::Request;
use crate::action::map;

pub(super) const LEASE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Default)]
pub(super) struct Lock {
    holds: Vec<Hold>,
    last_token: i64,
    /// The largest token that the protected resource has seen.
    fence: i64,
}

#[derive(Clone, Debug)]
struct Hold {
    client: u32,
    token: i64,
    is_shared: bool,
    depth: u32,
    until: Duration,
}

impl Lock {
    /// Performs a request whose argument, without the name of the lock, is `argument`. The lock of a silent
    /// holder is `kept` for that long.
    pub(super) fn perform(
        &mut self,
        &Request { now, client, op, .. }: &Request<'_>,
        argument: &Value,
        kept: Duration,
        ignores_holders: bool,
    ) -> Result<Value, &'static str> {
        self.holds.retain(|hold| hold.until > now);
        let own = self.holds.iter().position(|hold| hold.client == client);
        let ms = |time: Duration| Value::Int(time.as_millis() as i64);
        match op.f.as_str() {
            "acquire" => {
                let is_shared = argument["mode"] == "read";
                let is_free = ignores_holders || self.holds.iter().all(|hold| hold.is_shared && is_shared);
                if own.is_none() {
                    if !is_free {
                        return Err("held by another client");
                    }
                    self.last_token += 1;
                    self.holds.push(Hold { client, token: self.last_token, is_shared, depth: 0, until: now });
                }
                let at = own.unwrap_or(self.holds.len() - 1);
                let hold = &mut self.holds[at];
                (hold.depth, hold.until) = (hold.depth + 1, now + kept);
                let kept = (kept > LEASE).then(|| ("kept_ms", ms(kept)));
                Ok(map([("lease_ms", ms(LEASE)), ("token", hold.token.into())].into_iter().chain(kept)))
            }
            "renew" => {
                self.holds[own.ok_or("the lock was lost")?].until = now + kept;
                Ok(map([("lease_ms", ms(LEASE))]))
            }
            "release" => {
                self.holds[own.ok_or("the lock was lost")?].depth -= 1;
                self.holds.retain(|hold| hold.depth > 0);
                Ok(Value::Nil)
            }
            _ => {
                let token = argument["token"].as_int().ok_or("the write has no token")?;
                if token < self.fence && argument["fenced"] != false {
                    return Err("the token is stale");
                }
                self.fence = self.fence.max(token);
                Ok(argument.clone())
            }
        }
    }
}
