package pgschema

// IncarnationSQL selects a text that changes whenever PostgreSQL may have lost committed transactions: at a restart, a
// failover or a crash. If only a backend crashes, the server keeps its start time, but resets its statistics. The text
// therefore also changes when an administrator resets the server's shared statistics.
const IncarnationSQL = `SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ',
	(SELECT extract(epoch FROM stats_reset) FROM pg_stat_bgwriter))`
