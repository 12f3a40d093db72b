//! Old and new versions of PostgreSQL and ZooKeeper.
