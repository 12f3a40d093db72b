//! Commands as `OP_MSG` messages to one server. A driver would choose servers and retry by itself.

use bson::{Bson, Document};
use bytes::{Buf, BufMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};

use super::definite::ERRORS;
use crate::clients::error::ClientError;
use crate::clients::socket::Socket;
use crate::clients::web::MAX_BODY;

const OP_MSG: u32 = 2013;
/// The header, the flags and the kind of the only section.
const PREFIX_BYTES: usize = 21;

fn message(command: &Document) -> Result<Vec<u8>, ClientError> {
    let body = command.to_vec().map_err(ClientError::refused)?;
    let mut bytes = Vec::new();
    // The size, the request's number, the request that it answers, the type and the flags.
    [(PREFIX_BYTES + body.len()) as u32, 1, 0, OP_MSG, 0].into_iter().for_each(|word| bytes.put_u32_le(word));
    bytes.put_u8(0);
    bytes.extend(body);
    Ok(bytes)
}

async fn read_message(input: &mut (impl AsyncRead + Unpin)) -> Result<Document, ClientError> {
    let mut prefix = [0; PREFIX_BYTES];
    input.read_exact(&mut prefix).await.map_err(ClientError::unanswered)?;
    let (size, kind) = ((&prefix[..]).get_u32_le() as usize, (&prefix[12..]).get_u32_le());
    if kind != OP_MSG || !(PREFIX_BYTES..=MAX_BODY).contains(&size) {
        return Err(ClientError::unanswered("the answer is not a MongoDB message"));
    }
    let mut body = vec![0; size - PREFIX_BYTES];
    input.read_exact(&mut body).await.map_err(ClientError::unanswered)?;
    Document::from_reader(&body[..]).map_err(ClientError::unanswered)
}

/// Reads a number of any BSON type.
pub(super) fn number(document: &Document, field: &str) -> Option<i64> {
    match document.get(field)? {
        Bson::Int32(number) => Some((*number).into()),
        Bson::Int64(number) => Some(*number),
        Bson::Double(number) => Some(*number as i64),
        _ => None,
    }
}

/// Finds an error in any of the three places where an answer can have one.
pub(super) fn checked(answer: Document) -> Result<Document, ClientError> {
    let error = |source: &Document| {
        let code = number(source, "code").unwrap_or_default();
        // A write conflict, or two inserts of one key.
        let is_contention = matches!(code, 112 | 11000);
        ClientError::numbered(ERRORS, code, source.get_str("errmsg").unwrap_or_default())
            .contention_if(is_contention)
    };
    // Whatever its code, this error follows the write, which may still be replicated.
    if let Ok(source) = answer.get_document("writeConcernError") {
        return Err(ClientError::unanswered(format!("write concern: {}", error(source))));
    }
    if let Some(source) = answer.get_array("writeErrors").ok().and_then(|all| all.first()?.as_document()) {
        return Err(error(source));
    }
    if number(&answer, "ok") == Some(1) { Ok(answer) } else { Err(error(&answer)) }
}

/// Runs a command in a database. The answer may be an error.
pub(super) async fn exchange(
    socket: &mut Socket,
    database: &str,
    mut command: Document,
) -> Result<Document, ClientError> {
    command.insert("$db", database);
    socket.write_all(&message(&command)?).await.map_err(ClientError::unanswered)?;
    read_message(socket).await
}

#[cfg(test)]
mod tests {
    use bson::doc;
    use futures_util::FutureExt;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::clients::ErrorClass::{Doubtful, NotHere, Refused};

    #[test]
    fn write_concern_error_is_indeterminate_whatever_its_code() {
        for (answer, expected) in [
            (doc! {"ok": 1.0, "n": 1}, None),
            (doc! {"ok": 0.0, "code": 10107}, Some(NotHere)),
            (doc! {"ok": 1.0, "writeConcernError": {"code": 10107}}, Some(Doubtful)),
            (doc! {"ok": 0.0, "code": 251}, Some(Refused)),
            (doc! {"ok": 0.0, "code": 251, "writeConcernError": {"code": 64}}, Some(Doubtful)),
            (doc! {"ok": 1.0, "writeErrors": [{"code": 11602}]}, Some(Doubtful)),
            (doc! {}, Some(Doubtful)),
        ] {
            assert_eq!(checked(answer.clone()).err().map(|error| error.meaning), expected, "{answer}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_message_is_read_whole_and_a_cut_one_is_an_error(text: String, cut: prop::sample::Index) {
            let parse = |mut bytes: &[u8]| read_message(&mut bytes).now_or_never().unwrap();
            let command = doc! {"find": text};
            let bytes = message(&command).unwrap();
            prop_assert_eq!(parse(&bytes), Ok(command));
            prop_assert!(parse(&bytes[..cut.index(bytes.len())]).is_err());
        }
    }
}
