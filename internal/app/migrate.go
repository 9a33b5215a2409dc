package app

import (
	"context"
	"errors"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Migrate prepares the servers for a deployment of the program, while another release may still be running. It applies
// the topology unless skipsTopics is true, makes the checks of a start, compares the program with the stored data, and
// builds the read models that the program needs. It must be called instead of Run, and only once. The report says what
// was compared.
func (a *App) Migrate(ctx context.Context, skipsTopics bool) (report string, _ error) {
	if a.run.hasBegun.Swap(true) {
		return "", errors.New("cqrsflow: Migrate needs an App that has not run")
	}
	defer close(a.run.ended)

	// The settings may be those of a process that is still running on this machine, whose name and port are taken.
	a.settings.Roles.Roles = []string{config.RoleProject}
	a.settings.Roles.Ops = "127.0.0.1:0"
	a.settings.Processor.Instance = ""
	a.options.Embedding = nil
	const embed = false
	if err := a.program.Check(a.settings, embed); err != nil {
		return "", err
	}

	group := lifecycle.New(lifecycle.Config{Logger: a.options.Logger})
	report, err := a.migrate(ctx, group, skipsTopics)
	if err == nil && !a.options.Standalone { // The subcommand prints it.
		a.options.Logger.Info("migrate has ended", "report", report)
	}

	return report, errors.Join(err, stopNow(group))
}

// migrate takes the first four steps of start, but then builds the read models instead of starting a role.
func (a *App) migrate(ctx context.Context, group *lifecycle.Group, skipsTopics bool) (report string, _ error) {
	host, err := a.newHost(group)
	if err != nil {
		return "", err
	}

	ports, portsErr := openPorts(host)
	_, featuresErr := prepareFeatures(a.program, host) // There are no servers to start without an Embedding.
	if err := errors.Join(portsErr, featuresErr); err != nil {
		return "", err
	}

	measured := newProcessMetrics()
	env, err := a.newEnv(ctx, host, ports, measured)
	if err != nil {
		return "", err
	}

	features, err := openFeatures(ctx, a.program, env)
	if err != nil {
		return "", err
	}

	const decides = false
	history := process.SchemaHistory(env.Client, env.Settings)
	if !skipsTopics {
		// The topics' settings depend on the schemas. A release without the marks of personal data would extend the
		// retention of clear text, even though it is refused.
		checkSchemas := func() (evolution.Result, error) { return history.Check(ctx, a.program.Described(decides)) }
		if _, err := retry(ctx, env, checkSchemas); err != nil {
			return "", err
		}

		if err := retryStep(ctx, env, func() error { return a.applyTopology(ctx, env) }); err != nil {
			return "", err
		}
	}

	verified, err := a.verifyLog(ctx, env, measured)
	if err != nil {
		return "", err
	}

	if _, err := features.connect(ctx, env); err != nil {
		return "", err
	}

	// This check comes before any version is requested, so that a rollback that cannot work changes nothing.
	checkReadable := func() error { return history.CheckReadable(ctx, a.program.Described(decides), features.vault) }
	if err := retryStep(ctx, env, checkReadable); err != nil {
		return "", err
	}

	if report, err = a.checkVersionsInMigrate(ctx, env, features); err != nil {
		return "", err
	}

	groups, err := retry(ctx, env, func() (*consumerserver.Groups, error) {
		return consumerserver.Open(ctx, env, a.consumersConfig(verified, features))
	})
	if err != nil {
		return "", err
	}

	if err := groups.Build(ctx); err != nil {
		return "", err
	}

	return report, retryStep(ctx, env, checkReadable) // The running release has written further events meanwhile.
}

// applyTopology does what `cqrsflow topology apply` does. verifyLog then reports the problems that remain.
func (a *App) applyTopology(ctx context.Context, env *process.Env) error {
	topics := a.program.Topology(env.Client, env.Settings)
	plan, err := process.ApplyTopology(ctx, env.Settings, topics, a.program.Logs)
	if err != nil {
		return err
	}

	for _, change := range plan.Changes {
		env.Log.Info("applied the topology", "change", change.String())
	}

	return nil
}
