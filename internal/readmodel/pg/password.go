package pg

import (
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// parameterAfterPassword matches a URL or a "key=value" connection string in which another parameter follows the
// password.
var parameterAfterPassword = regexp.MustCompile(`(?s)password\s*=.*[&\s].*=`)

// hideUnknownParameters removes the name of an unknown connection parameter from the server's errors, if the name may
// be a part of the password. For example, in "?password=a&b=c", the password may be "a&b=c" without escaping.
func hideUnknownParameters(cfg *pgconn.Config, url string) {
	if !parameterAfterPassword.MatchString(url) {
		return
	}

	next := cfg.OnPgError
	cfg.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		if isUnknownParameter(err) {
			err.Message = "the URL has a parameter that the server does not know; " +
				"if it is a part of the password, write %26 for & and %20 for a space"
			err.Detail = ""
		}

		return next == nil || next(conn, err)
	}
}

// isUnknownParameter reports whether PostgreSQL or PgBouncer has rejected a connection because of a parameter's name.
func isUnknownParameter(err *pgconn.PgError) bool {
	const undefinedObject, invalidName = "42704", "42602"
	if err.SeverityUnlocalized == "FATAL" && (err.Code == undefinedObject || err.Code == invalidName) {
		return true
	}

	return strings.HasPrefix(err.Message, "unsupported startup parameter")
}
