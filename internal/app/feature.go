package app

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Feature describes an extension of cqrsflow. It is the only way in which a package can extend the core, which is
// cqrsflow without any feature. All fields except Name are optional. A Feature must not have state, because several
// Apps may share it.
type Feature struct {
	// Name is the name of the feature's package.
	Name string
	// Settings is the feature's section of the settings. Leave its Name empty. config.Of returns the values.
	Settings config.Section
	// Role is the role that the feature adds.
	Role config.Role
	// RequiredKeys lists settings that roles of the core require only in a program with this feature, by role.
	RequiredKeys map[string][]string
	// Validate returns an error that wraps event.ErrConfig if the feature's items (see ItemPart) are invalid, or do not
	// fit the other parts of the program.
	Validate func(*Program) error
	// Check returns an error if the settings are incomplete for the roles of a process. local is true if missing
	// secrets will be generated.
	Check func(s *config.Settings, local bool) error
	// Aggregates are served by the HTTP API like the application's aggregates. Closed aggregates are not served.
	Aggregates, Closed []*aggregates.Type
	// Consumers returns the feature's consumers of the log.
	Consumers func(*Program, *config.Settings) []Consumer
	// Effects returns the feature's consumers of events that cannot be rebuilt.
	Effects func(*Program) []contract.Effects
	// Describe returns the feature's other consumers, such as those of foreign topics.
	Describe func(*Program) []contract.Description
	// Policies are added to the built-in policies.
	Policies []policy.Source
	// Routes are the feature's routes at the gateway, in YAML. Other parts cannot use the same paths.
	Routes string
	// Commands returns the feature's subcommands, for package cli. See package subcommand.
	Commands func(*Program) []Command
	// Keys creates the feature's keys in dir, unless they exist, and returns their paths. New keys get the given ID.
	Keys func(dir, id string) ([]string, error)
	// ClientSecrets lists the secret settings that subcommands take from `cqrsflow dev`. It maps the key of each
	// setting to the file that the feature passes to Process.Secret.
	ClientSecrets map[string]string
	// Doctor checks the feature's dependencies for the roles of a process, without changing anything. It returns the
	// name of the checked dependency, or "" if there is nothing to check. The process is not running: only its Program,
	// Settings and Log are set. Lines that Doctor adds to Process.Notes are shown as notes, which are not problems.
	Doctor func(context.Context, *Process) (subject string, problem error)
	// Cipher returns the cipher of personal data for a subcommand, and a function that closes its connections. A
	// program with personal fields needs a feature that has it. The feature must also set Process.Cipher.
	Cipher func(*config.Settings) (cipher personal.Cipher, release func(), err error)
	// Backup saves the state that the feature has outside the log into backups, and restores it.
	Backup *Backup
	// KeyBackup saves and restores the keys of the feature's Cipher.
	KeyBackup *KeyBackup
	// Recovered adapts the feature's state in PostgreSQL to a log that `cqrsflow recover` has recovered. No role is
	// running. It can be called again for the same loss. The notes are sentences for the operator.
	Recovered func(context.Context, BackupSystem, LogLoss) (notes []string, err error)
	// ResetAggregates deletes the feature's state for aggregate types whose events `cqrsflow dev` has deleted. No role
	// is running. After an interruption, it is called again.
	ResetAggregates func(ctx context.Context, settings *config.Settings, types []string) error
	// Start is called before a process starts anything. It registers steps with Process.At.
	Start func(*Process) error
	// Offline starts the embedded Kafka of a process that is not running, for subcommands such as `cqrsflow recover`,
	// and sets the broker's address in the settings. OfflinePostgres does the same for PostgreSQL. Call it only after
	// Offline has started a broker, which proves that the process is not running.
	Offline, OfflinePostgres func(context.Context, *config.Settings, *slog.Logger) (stop func() error, err error)
}

// Command is a subcommand of the command line.
type Command struct {
	Name, Help string
	// Group is the heading under which --help lists the command, such as "Security".
	Group string
	// Grammar points to a struct that declares the flags and arguments for kong, the command-line parser.
	Grammar any
}

// Phase is a point in the start sequence at which features run their steps.
type Phase int

// The phases, in order.
const (
	// In the Servers phase, features start embedded servers, and set their addresses in the settings.
	Servers Phase = iota
	// In the Configure phase, features read their files, so that no role starts if a file contains a mistake. They also
	// set Tracer, Verifiers and Searcher of the Process.
	Configure
	// In the Connect phase, features prepare the database for consumers. The topics exist by then.
	Connect
	// In the Serve phase, features add to Process.API and Process.Backends. The core's roles are running by then, and
	// the publisher exists if a role needs it.
	Serve
	// In the Front phase, a feature may replace Process.Handler, to put itself in front of the backends. All Backends
	// exist by then.
	Front
	// The Ready phase runs when all components are ready, while the process is already serving. An error stops the
	// process.
	Ready
	// phases is the number of phases.
	phases
)

// At registers a step for a phase of the start sequence. If the step fails because a server is unavailable, it is
// repeated until the time in the "start_wait" setting has passed. A step must therefore clean up when it fails.
func (p *Process) At(phase Phase, step func(context.Context) error) {
	p.steps[phase] = append(p.steps[phase], step)
}
