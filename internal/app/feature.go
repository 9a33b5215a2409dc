package app

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Feature is the one interface through which a package adds to cqrsflow. All fields but Name are optional. It has no
// state, because several Apps may share it.
type Feature struct {
	// Name is that of its package.
	Name string
	// Settings is its section of the settings, without a Name. config.Of returns the values.
	Settings config.Section
	// Role is the role that it adds.
	Role config.Role
	// Check returns what is missing in the settings for the roles of a process. local means that secrets will be
	// generated.
	Check func(s *config.Settings, local bool) error
	// Aggregates are served by the HTTP API like those of the program; Closed ones are not.
	Aggregates, Closed []*aggregates.Type
	// Consumers returns its consumers of the log. open are the aggregate types that the HTTP API serves.
	Consumers func(open []*aggregates.Type, lists []*listing.Collection, s *config.Settings) []Consumer
	Policies  []policy.Source
	// Routes are its routes at the gateway, in YAML. No part of the program can have their paths.
	Routes string
	// Commands returns its subcommands, for package cli. See package command.
	Commands func(*Program) []Command
	// Keys creates the keys that it needs in a folder, unless they exist, and returns their paths. New ones get the ID.
	Keys func(dir, id string) ([]string, error)
	// Doctor tries what the feature needs for the roles of a process that does not run, and changes nothing. It returns
	// the name of what it has tried, or none. Only the process's Program and Settings are set.
	Doctor func(context.Context, *Process) (subject string, problem error)
	// Start is called before a process starts anything. It registers steps with Process.At.
	Start func(*Process) error
	// Offline starts the Kafka of a process that is not running, for `cqrsflow recover`, and sets its address.
	Offline func(context.Context, *config.Settings, *slog.Logger) (stop func() error, err error)
}

// Searcher is a search index.
type Searcher interface {
	// Search returns a list whose words it finds.
	Search(rows *readstore.States) api.States
}

// Command is a subcommand. Grammar points to a struct for kong.
type Command struct {
	Name, Help string
	// Group is the heading under which --help lists the command, such as "Security".
	Group   string
	Grammar any
}

// Phase is a point in the start sequence at which features run their steps.
type Phase int

// The phases, in order.
const (
	// Servers starts embedded servers, and sets their addresses in the settings.
	Servers Phase = iota
	// Configure reads files, so that nothing starts if they have a mistake, and sets Tracer, Verifiers and Searcher.
	Configure
	// Connect prepares what consumers need in the database. The topics exist.
	Connect
	// Serve adds to API and Backends. The core's roles run, and there is a publisher if a role needs one.
	Serve
	// Front may replace Handler. All Backends exist.
	Front
	// Ready comes when everything is ready, and runs beside it. An error ends the process.
	Ready
	phases
)

// At registers a step. A step that fails because a server is unavailable is repeated for the setting start_wait, so it
// must leave nothing behind then.
func (p *Process) At(phase Phase, step func(context.Context) error) {
	p.steps[phase] = append(p.steps[phase], step)
}
