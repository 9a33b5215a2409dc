// Package pgserver runs a PostgreSQL server as a child process, without any installation or setup. It serves `cqrsflow
// dev`, tests, and applications that configure no servers (cqrsflow.New). It uses a local installation (version 15 or
// later) if there is one, and downloads PostgreSQL otherwise.
//
// This package is an implementation detail of cqrsflow. Applications should not import it, and its API is not
// supported.
//
// # Users and paths
//
// PostgreSQL does not run as root. If this process is root, the server runs as an unprivileged user: the owner of an
// existing data directory, or else "postgres" or "nobody". That user may have no access to the path of the data
// directory, for example below /root. So on Linux the server inherits the opened directory as file 3, and its data
// directory is /proc/self/fd/3, which is also what `SHOW data_directory` and postmaster.pid show. On other systems the
// server's user must have access to the path.
//
// # Connections
//
// There is no TCP port, so any number of servers can run side by side, and none is reachable from other machines. The
// Unix socket is in a new directory with mode 0700. It is in the system's directory for temporary files, because the
// path of a socket is limited to about 100 bytes. There is no password: everyone with access to the directory (this
// user and root) is trusted. The directory's name follows from the path of the data directory, so the URL survives a
// restart. If that name is taken, Start uses a random name, and logs a warning.
//
// # Durability
//
// The read models are a cache of the log, and each one commits together with its checkpoint. So synchronous_commit is
// off: if the machine or the server process crashes, the transactions of the last half second can be lost, and the
// projections repeat them. Users' accounts are not in the log, so the connections for accounts turn synchronous_commit
// on (auth/accounts/internal/accountdb). fsync stays on, since corruption would go unnoticed, unless
// Config.Disposable is set.
//
// # Stopping
//
// The server has its own process group, so that Ctrl-C in a terminal does not stop it before its clients. If this
// process is killed, the kernel sends the server a shutdown signal (on Linux), but nothing depends on that signal. The
// next Start finds the processes that still use the directory, stops them and waits for them. These are the processes
// named postgres whose working directory is the data directory. A process ID in a file is not enough evidence. Start
// first locks the directory, which proves that no other application is using that server. The operating system releases
// the lock when its holder is killed.
//
// # First start
//
// The cluster is written to a temporary name, which is renamed when it is complete, so an interrupted first start is
// repeated. The first cluster on a machine comes from initdb, which takes about a second. Its archive in
// Config.CacheDir, of about 5 MB, is the template for all later clusters.
package pgserver
