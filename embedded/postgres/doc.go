// Package postgres runs a PostgreSQL server as a child process for `cqrsflow dev`, tests, and programs that name no
// servers (cqrsflow.New), without any installation or setup. It uses a local installation (version 15 or later) if
// there is one, and downloads PostgreSQL otherwise.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
//
// # Users and paths
//
// PostgreSQL refuses to run as root. If this process is root, the server runs as an unprivileged user: the owner of an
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
// user and root) is trusted. The URL changes with every start.
//
// # Durability
//
// The read models are a cache of the log, and each one commits together with its checkpoint. So synchronous_commit is
// off: if the machine or the server process crashes, the transactions of the last half second can be lost, and the
// projections repeat them. Users' accounts are not in the log, so their connections turn it on
// (accounts/internal/accountdb). fsync stays on, since corruption would go unnoticed.
//
// # Stopping
//
// The server has its own process group, so that Ctrl-C in a terminal does not end it before its clients. If its parent
// is killed, the kernel asks it to shut down (on Linux), but nothing depends on that. The next Start finds processes
// that still use the directory (those named postgres with it as their working directory; a number in a file is not
// enough), ends them and waits for them. A lock on the directory, which a killed process cannot leave behind, ensures
// that nobody else is using it.
//
// # First start
//
// initdb writes to a temporary name, which is renamed when it is complete, so an interrupted first start is repeated.
// It takes about a second; later starts take less than a tenth of that.
package postgres
