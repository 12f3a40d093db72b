//! The error with which a server of each protocol gives up a call.

const SERVICE_UNAVAILABLE: u16 = 503;
const MYSQL_CONNECTION_KILLED: u16 = 1927;
/// After the errors of a shutdown or an election, a driver would wait for its monitor to see that event too.
const MONGODB_EXCEEDED_TIME_LIMIT: i32 = 262;
const MONGODB_MESSAGE: u32 = 2013;
const AMQP_CONNECTION_FORCED: u16 = 320;

#[derive(Clone, Copy)]
pub(crate) enum ErrorAnswer {
    Http,
    /// That of a server which is starting.
    RedisRead,
    /// That of a former primary.
    RedisWrite,
    Postgres,
    Mysql,
    Mongodb {
        request: u32,
    },
    Amqp,
}

impl ErrorAnswer {
    /// Returns whether a driver goes on using the connection. The others announce its end.
    pub(crate) fn keeps_connection(self) -> bool {
        matches!(self, Self::RedisRead | Self::RedisWrite | Self::Mongodb { .. })
    }

    pub(crate) fn bytes(self) -> Vec<u8> {
        match self {
            Self::Http => http_answer(SERVICE_UNAVAILABLE),
            Self::RedisRead => b"-LOADING Redis is loading the dataset in memory\r\n".to_vec(),
            Self::RedisWrite => b"-READONLY You can't write against a read only replica.\r\n".to_vec(),
            Self::Postgres => postgres(),
            Self::Mysql => mysql(),
            Self::Mongodb { request } => mongodb(request),
            Self::Amqp => amqp(),
        }
    }
}

/// Returns an answer such as a gateway gives. The connection must end after it.
pub(crate) fn http_answer(status: u16) -> Vec<u8> {
    format!("HTTP/1.1 {status} Injected fault\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").into_bytes()
}

fn postgres() -> Vec<u8> {
    let fields = b"SFATAL\0VFATAL\0C57P01\0Mterminating connection due to administrator command\0\0";
    let length = 4 + fields.len() as u32;
    [&b"E"[..], &length.to_be_bytes(), fields].concat()
}

fn mysql() -> Vec<u8> {
    let body = [&[0xff][..], &MYSQL_CONNECTION_KILLED.to_le_bytes(), b"#70100Connection was killed"].concat();
    // The last byte of the header numbers the packet.
    [&[body.len() as u8, 0, 0, 1][..], &body].concat()
}

fn mongodb(request: u32) -> Vec<u8> {
    let text = |name: &str, value: &str| {
        let length = value.len() as u32 + 1;
        [&[0x02][..], name.as_bytes(), &[0], &length.to_le_bytes(), value.as_bytes(), &[0]].concat()
    };
    let document = |fields: &[u8]| [&(fields.len() as u32 + 5).to_le_bytes()[..], fields, &[0]].concat();
    let fields = [
        [&b"\x04errorLabels\0"[..], &document(&text("0", "RetryableWriteError"))].concat(),
        [&b"\x01ok\0"[..], &0_f64.to_le_bytes()].concat(),
        text("errmsg", "operation exceeded time limit"),
        [&b"\x10code\0"[..], &MONGODB_EXCEEDED_TIME_LIMIT.to_le_bytes()].concat(),
        text("codeName", "ExceededTimeLimit"),
    ];
    let document = document(&fields.concat());
    // The header and the flags have five words, and the kind of the section has one byte.
    let words = [5 * 4 + 1 + document.len() as u32, 0, request, MONGODB_MESSAGE, 0];
    [words.map(u32::to_le_bytes).as_flattened(), &[0], &document].concat()
}

/// Returns the method `connection.close`.
fn amqp() -> Vec<u8> {
    let text = b"CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'";
    let method = [10, 50, AMQP_CONNECTION_FORCED].map(u16::to_be_bytes);
    let failed_method = [0; 4];
    let body = [method.as_flattened(), &[text.len() as u8], text, &failed_method].concat();
    [&[1, 0, 0][..], &(body.len() as u32).to_be_bytes(), &body, &[0xce]].concat()
}
