//! What a call seems to do. That orders the points of a request, and tells which unreached points matter.

use crate::protocols::EXCHANGE;
use crate::protocols::reading::is_among;
use crate::trace::Caught;

/// The first words of the calls that only read, in HTTP, MongoDB and Redis.
const READS: &str = "GET HEAD find getMore count distinct listCollections listIndexes BITCOUNT BITFIELD_RO BITPOS \
    DBSIZE DUMP EVAL_RO EVALSHA_RO EXISTS FCALL_RO GEODIST GEOPOS GEOSEARCH GETBIT GETRANGE HEXISTS HGET HGETALL \
    HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN HVALS KEYS LINDEX LLEN LPOS LRANGE MGET OBJECT PFCOUNT PTTL SCAN SCARD \
    SDIFF SINTER SISMEMBER SMEMBERS SMISMEMBER SORT_RO SRANDMEMBER SSCAN STRLEN SUNION TIME TTL TYPE WATCH XINFO \
    XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZMSCORE ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE \
    ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";

/// What a call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    /// It prepares a connection or the next call.
    Preparation,
    /// It usually changes nothing.
    Read,
    /// Any other call with a name.
    Write,
    /// Its bytes cannot be read.
    Unnamed,
}

pub(crate) fn verb_of(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}

/// Returns whether a call with this name only reads. The name of an SQL statement is too short to tell.
pub(crate) fn names_read(name: &str) -> bool {
    is_among(verb_of(name), READS) || name == "CONFIG GET"
}

impl Caught {
    /// Returns what the call does.
    pub fn nature(&self) -> Nature {
        match verb_of(&self.call) {
            _ if self.is_preparation || self.was_sent_back => Nature::Preparation,
            EXCHANGE => Nature::Unnamed,
            _ if self.is_read => Nature::Read,
            _ => Nature::Write,
        }
    }

    /// Returns the part of its name that does not depend on the age of its connection.
    pub fn lasting_name(&self) -> &str {
        if self.nature() == Nature::Unnamed { EXCHANGE } else { &self.call }
    }
}
