//! MySQL replication in both directions.
