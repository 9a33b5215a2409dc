package pg

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
)

const utf8Encoding = "UTF8"

// requireUTF8 makes the connections of a configuration use UTF-8, and fail with event.ErrConfig if the database has
// another encoding. Such a database cannot store every text of an event, and lacks the function normalize.
func requireUTF8(cfg *pgxpool.Config) {
	if cfg.ConnConfig.RuntimeParams == nil {
		cfg.ConnConfig.RuntimeParams = map[string]string{}
	}

	cfg.ConnConfig.RuntimeParams["client_encoding"] = utf8Encoding // A user or a database can have another default.

	after := cfg.AfterConnect
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		// A pooler need not report the encoding.
		if encoding := conn.PgConn().ParameterStatus("server_encoding"); encoding != "" && encoding != utf8Encoding {
			return fmt.Errorf("%w: the database %s has the encoding %s, but cqrsflow needs UTF8; an administrator "+
				"must create another:\nCREATE DATABASE new_name OWNER %s ENCODING 'UTF8' TEMPLATE template0;",
				event.ErrConfig, conn.Config().Database, encoding, pgx.Identifier{conn.Config().User}.Sanitize())
		}
		if after == nil {
			return nil
		}

		return after(ctx, conn)
	}
}
