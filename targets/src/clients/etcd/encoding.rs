//! Declares a message once for both of etcd's encodings: Protocol Buffers and the gateway's JSON.
//!
//! In JSON, bytes are base64, 64-bit integers are strings, and fields with default values are omitted.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value as Json;

/// A message or a field that the gateway can carry.
pub(super) trait JsonMapping: Default + PartialEq {
    fn to_json(&self) -> Json;

    /// Returns `None` if `json` has the wrong type.
    fn from_json(json: &Json) -> Option<Self>;

    fn write_field(&self, message: &mut Json, name: &str) {
        if *self != Self::default() {
            message[name] = self.to_json();
        }
    }

    fn read_field(message: &Json, name: &str) -> Option<Self> {
        match &message[name] {
            Json::Null => Some(Self::default()),
            field => Self::from_json(field),
        }
    }
}

/// Declares messages. A field is `name as "JSON name, if different": type = (prost's attributes)`.
macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        $name:ident { $($field:ident $(as $json:literal)?: $type:ty = ($($prost:tt)*),)+ }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Hash, prost::Message)]
        pub(super) struct $name {
            $(#[prost($($prost)*)] pub(super) $field: $type,)+
        }

        impl JsonMapping for $name {
            fn to_json(&self) -> serde_json::Value {
                let mut json = serde_json::json!({});
                $(self.$field.write_field(&mut json, [$($json,)? stringify!($field)][0]);)+
                json
            }

            fn from_json(json: &serde_json::Value) -> Option<Self> {
                json.as_object()?;
                Some($name {
                    $($field: JsonMapping::read_field(json, [$($json,)? stringify!($field)][0])?,)+
                })
            }
        }
    )*};
}
pub(super) use messages;

macro_rules! scalar {
    ($type:ty, |$value:ident| $write:expr, |$json:ident| $read:expr) => {
        impl JsonMapping for $type {
            fn to_json(&self) -> Json {
                let $value = self;
                Json::from($write)
            }

            fn from_json($json: &Json) -> Option<Self> {
                $read
            }
        }
    };
}

scalar!((), |_empty| serde_json::Map::new(), |json| json.is_object().then_some(()));
scalar!(bool, |flag| *flag, |json| json.as_bool());
scalar!(String, |text| text.as_str(), |json| json.as_str().map(str::to_owned));
scalar!(Vec<u8>, |bytes| BASE64.encode(bytes), |json| BASE64.decode(json.as_str()?).ok());
scalar!(i64, |number| number.to_string(), |json| json.as_i64().or_else(|| json.as_str()?.parse().ok()));
scalar!(u64, |number| number.to_string(), |json| json.as_u64().or_else(|| json.as_str()?.parse().ok()));
// An enumeration. The gateway accepts numbers but responds with names, and only alarms are ever read.
scalar!(i32, |number| *number, |json| {
    let named = || ALARM_NAMES.iter().position(|name| json == name).map(|at| at as i64);
    i32::try_from(json.as_i64().or_else(named)?).ok()
});

/// The names of etcd's `AlarmType`, by number.
pub(super) const ALARM_NAMES: [&str; 3] = ["NONE", "NOSPACE", "CORRUPT"];

impl<T: JsonMapping> JsonMapping for Option<T> {
    fn to_json(&self) -> Json {
        self.as_ref().map_or(Json::Null, T::to_json)
    }

    fn from_json(json: &Json) -> Option<Self> {
        T::from_json(json).map(Some)
    }
}

impl<T: JsonMapping> JsonMapping for Vec<T> {
    fn to_json(&self) -> Json {
        self.iter().map(T::to_json).collect()
    }

    fn from_json(json: &Json) -> Option<Self> {
        json.as_array()?.iter().map(T::from_json).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    use super::super::api::{Compare, KeyValue, RangeResponse};
    use super::*;

    #[test]
    fn comparison_with_revision_zero_keeps_its_operand() {
        let expected = json!({"target": 2, "key": "YQ==", "mod_revision": "0"});
        assert_eq!(Compare::modified_at(b"a".to_vec(), 0).to_json(), expected);
    }

    #[test]
    fn malformed_response_is_not_read_as_empty() {
        for json in [json!([]), json!({"kvs": 1}), json!({"kvs": [{"value": "?"}]}), json!({"count": "x"})] {
            assert_eq!(RangeResponse::from_json(&json), None, "{json}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn messages_round_trip_through_json(key: Vec<u8>, value: Vec<u8>, lease: i64, more: bool) {
            let kvs = vec![KeyValue { key, value, lease, ..KeyValue::default() }];
            let message = RangeResponse { kvs, more, ..RangeResponse::default() };
            prop_assert_eq!(RangeResponse::from_json(&message.to_json()), Some(message));
        }
    }
}
