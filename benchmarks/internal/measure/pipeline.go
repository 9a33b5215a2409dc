package measure

import (
	"context"
	"fmt"
	"log"
	"net/url"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

// pipeline is a program with its own topics, database and directory. It is not safe for concurrent use, except that
// one goroutine may send commands while another reads rows.
type pipeline struct {
	*bench
	layout
	program *program
	// part selects the settings of the program.
	part string

	prefix   string
	dir      string
	database *url.URL
	environ  []string
	// db finds rows by their keys.
	db *pgx.Conn
	// batching publishes many commands at once, and immediate publishes each command without delay.
	batching, immediate *kgo.Client

	processes map[string]*process
	// addresses are those of the processes that serve HTTP, by name.
	addresses map[string]string
	// fail ends the measurement.
	fail context.CancelCauseFunc
	// series is the number of series of orders that were begun.
	series int
	// placed and paid count the commands that were sent and must be accepted.
	placed, paid int
}

// withPipeline starts a program, waits until it processes commands, and calls measure. It then removes everything.
func (b *bench) withPipeline(
	ctx context.Context, prog *program, part string, measure func(context.Context, *pipeline) error,
) error {
	log.Printf("%s: starting %s", part, prog.name)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	p := &pipeline{bench: b, program: prog, part: part, prefix: newName(), fail: fail}
	defer p.close()

	err := p.open(ctx)
	if err == nil {
		err = measure(ctx, p)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w%s", prog.name, err, p.endOfLog())
	}

	return nil
}

// schemaPrefix begins the names of cqrsflow's schemas.
func (p *pipeline) schemaPrefix() string { return strings.ReplaceAll(p.prefix, "-", "_") }

func (p *pipeline) databaseName() string { return p.schemaPrefix() }

func (p *pipeline) open(ctx context.Context) (err error) {
	if p.dir, err = os.MkdirTemp("", p.prefix); err != nil {
		return err
	}

	if err := p.openDatabase(ctx); err != nil {
		return err
	}

	p.environ = p.servers.environment(p.database)
	if p.layout, err = p.program.prepare(ctx, p); err != nil {
		return err
	}

	if err := p.openProducers(); err != nil {
		return err
	}

	if err := p.start(); err != nil || p.commandsTopic == "" {
		return err
	}

	if _, err := p.drain(ctx); err != nil {
		return err
	}

	return p.awaitIndexes(ctx)
}

func (p *pipeline) openDatabase(ctx context.Context) (err error) {
	if err := p.servers.execute(ctx, "CREATE DATABASE "+p.databaseName()); err != nil {
		return err
	}

	p.database = new(*p.servers.postgres)
	p.database.Path = "/" + p.databaseName()
	if p.db, err = pgx.Connect(ctx, p.database.String()); err != nil {
		return err
	}

	// A plan that was made for an empty table would later read the whole table for each poll.
	_, err = p.db.Exec(ctx, "SET enable_seqscan = off; SET jit = off; SET plan_cache_mode = force_generic_plan")
	return err
}

// close also works if open has failed.
func (p *pipeline) close() {
	p.kill()
	for _, client := range []*kgo.Client{p.batching, p.immediate} {
		if client != nil {
			client.Close()
		}
	}
	if p.db != nil {
		cleanUp("close a connection", p.db.Close)
	}

	cleanUp("delete the topics of "+p.prefix, func(ctx context.Context) error {
		return p.servers.deleteTopics(ctx, p.prefix)
	})
	cleanUp("drop the database "+p.databaseName(), func(ctx context.Context) error {
		return p.servers.execute(ctx, "DROP DATABASE IF EXISTS "+p.databaseName()+" WITH (FORCE)")
	})
	cleanUp("remove "+p.dir, func(context.Context) error { return os.RemoveAll(p.dir) })
}
