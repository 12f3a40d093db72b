//! Redis versions, acknowledged writes, transactions, queues and locks.
