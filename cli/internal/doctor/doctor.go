// Package doctor implements `cqrsflow doctor`. It checks the settings, servers and permissions that the roles of a
// process need, without starting the roles and without changing any data.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// checkTimeout limits the checks, which run concurrently.
	checkTimeout = 8 * time.Second
	// finalCheckTimeout limits the check that needs the results of the other checks.
	finalCheckTimeout = time.Second
)

// Diagnosis is the result of checking one dependency of the roles. The dependency works unless a finding is a
// topology.Problem.
type Diagnosis struct {
	Subject  string             `json:"subject"`
	Findings []topology.Finding `json:"findings"`
}

// addProblem adds err as a problem, unless err is nil.
func (d *Diagnosis) addProblem(err error) {
	if err != nil {
		d.Findings = append(d.Findings, topology.Finding{Level: topology.Problem, Message: err.Error()})
	}
}

func (d *Diagnosis) addNote(message string) {
	d.Findings = append(d.Findings, topology.Finding{Level: topology.Note, Message: message})
}

// A check fills in a diagnosis. If a problem prevents it from continuing, it returns that problem as an error. A check
// that does not apply to the roles leaves the subject empty.
type check func(context.Context, *Diagnosis) error

// checker contains the inputs of the checks, and the connections that they open.
type checker struct {
	program  *program.Program
	settings *config.Settings
	log      *slog.Logger

	// checkKafka sets these fields.
	kafkaOptions []kgo.Opt
	client       *kgo.Client
	topicIDs     map[string][16]byte

	// checkPostgres sets these fields.
	store    *consumerserver.Store
	database *Diagnosis // Run adds the result of checkDatabaseOwner to it.
}

// Run checks the dependencies of the roles that the settings select. It returns within ten seconds.
func Run(ctx context.Context, prog *program.Program, settings *config.Settings) []Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	c := &checker{program: prog, settings: settings, log: slog.New(slog.DiscardHandler)}
	defer c.close()

	checks := []check{c.checkSettings, c.checkKafka, c.checkPostgres, c.checkSchemaRegistry}
	checks = append(checks, c.featureChecks()...)

	diagnoses := make([]Diagnosis, len(checks))
	var running sync.WaitGroup
	for i, check := range checks {
		diagnosis := &diagnoses[i]
		diagnosis.Findings = []topology.Finding{}
		running.Go(func() { diagnosis.addProblem(check(ctx, diagnosis)) })
	}

	running.Wait()
	if c.topicIDs != nil && c.store != nil {
		c.database.addProblem(c.checkDatabaseOwner(ctx))
	}

	return slices.DeleteFunc(diagnoses, func(d Diagnosis) bool { return d.Subject == "" })
}

func (c *checker) close() {
	if c.store != nil {
		c.store.Close()
	}

	if c.client != nil {
		c.client.Close()
	}
}

// featureChecks returns the checks that the application's features provide.
func (c *checker) featureChecks() []check {
	var checks []check
	for _, feature := range c.program.Features {
		if feature.CommandLine.Doctor == nil {
			continue
		}

		checks = append(checks, func(ctx context.Context, d *Diagnosis) error {
			found, err := feature.CommandLine.Doctor(ctx, c.program, c.settings)
			d.Subject = found.Subject
			for _, note := range found.Notes {
				d.addNote(note)
			}

			return err
		})
	}

	return checks
}

// usesServer reports whether a selected role needs a server and that server is configured. key is the setting with the
// server's address, such as "kafka.brokers".
func (c *checker) usesServer(key string) bool {
	return process.NeedsSetting(c.settings, key) && c.settings.Has(key)
}

func (c *checker) checkSettings(_ context.Context, d *Diagnosis) error {
	d.Subject = "settings of the roles " + strings.Join(c.settings.Roles.Roles, ",")
	return c.program.Check(c.settings, false)
}

// checkKafka checks the login, the supported requests, the permissions, the racks, the topics, the recorded schemas
// and the transactions.
func (c *checker) checkKafka(ctx context.Context, diagnosis *Diagnosis) (err error) {
	if !c.usesServer("kafka.brokers") {
		return nil
	}

	diagnosis.Subject = "Kafka"
	if c.kafkaOptions, err = c.settings.Kafka.Options(); err != nil {
		return err
	}

	if c.client, err = kafkaclient.New(c.kafkaOptions...); err != nil {
		return err
	}

	topics := c.program.Topology(c.client, c.settings)
	user := kafkaPrincipal(&c.settings.Kafka)
	missing, err := topics.MissingACLs(ctx, user, topology.Usage{
		Decides:   process.HasRole(c.settings, config.RoleCommand),
		Reacts:    process.HasRole(c.settings, config.RoleReact),
		Projects:  process.HasRole(c.settings, config.RoleProject),
		Publishes: process.PublishesCommands(c.settings),
		Operates:  process.HasRole(c.settings, config.RoleAPI),
	})
	diagnosis.Findings = append(diagnosis.Findings, missing...)
	if err != nil {
		return err
	}

	// MissingACLs has already failed if a required request is missing.
	versions, err := kafkaclient.QueryVersions(ctx, c.client)
	if err != nil {
		return err
	}

	for _, warning := range versions.Warnings() {
		diagnosis.addNote(warning)
	}

	if slices.ContainsFunc(missing, func(f topology.Finding) bool { return f.Level == topology.Problem }) {
		return nil // The remaining checks would fail for the same reason.
	}

	if process.HasRole(c.settings, config.RoleCommand, config.RoleReact) {
		// A trial that is never finished uses up the timeout, so the remaining checks must not wait for it.
		trial := make(chan error)
		go func() { trial <- txn.Try(ctx, c.client, c.settings.General.Prefix+".doctor") }()
		defer func() { diagnosis.addProblem(<-trial) }()
	}

	admin := kadm.NewClient(c.client)
	if err := checkRacks(ctx, admin, c.settings.General.Prefix, c.program.Names(), diagnosis); err != nil {
		return err
	}

	checkFlushing(ctx, admin, c.settings.General.Prefix, c.program.Names(), diagnosis)

	// Check the schemas even if topics are missing. Those of a new aggregate type are, until the release is deployed.
	err = checkTopics(ctx, topics, user, diagnosis)
	c.checkSchemas(ctx, diagnosis)
	if err != nil {
		return err
	}

	checkTransactions(ctx, c.client, c.settings.General.Prefix, c.program.Names(), time.Now(), diagnosis)
	if err := process.CheckPrefix(ctx, c.settings, admin, c.log); err != nil {
		return err
	}

	states := consumerstate.New(c.client, nil, c.settings.General.Prefix)
	if err := process.CheckOwner(ctx, c.settings, states); err != nil {
		return err
	}

	c.topicIDs, _ = topics.RecordedTopicIDs(ctx) // checkTopics has just read the same record successfully.
	return checkSharedTopics(ctx, topics, diagnosis)
}

// kafkaPrincipal returns the name that the brokers probably use for the configured user.
func kafkaPrincipal(kafka *config.Kafka) string {
	switch {
	case kafka.SASLMechanism == "oauthbearer":
		return "SUBJECT-OF-THE-TOKEN"
	case kafka.TLSCert != "" && kafka.SASLUsername == "":
		return "SUBJECT-OF-THE-CERTIFICATE"
	case len(kafka.CustomOptions) > 0 && kafka.SASLUsername == "": // The options may contain a login.
		return "NAME-OF-THE-USER"
	default:
		return cmp.Or(kafka.SASLUsername, "ANONYMOUS")
	}
}

// checkTopics adds the findings of `topology verify`. Missing topics are not added one by one. The returned error
// counts them, and explains whether the Kafka user can create them.
func checkTopics(ctx context.Context, topics *topology.Topology, user string, diagnosis *Diagnosis) error {
	findings, err := topics.Verify(ctx)
	missing := 0
	lacksTopics := map[string]bool{} // by aggregate type
	for _, finding := range findings {
		if finding.Setting == topology.SettingExistence {
			missing++
			lacksTopics[finding.Aggregate] = true
			continue
		}

		// A finding without a topic is about the recorded topology of an aggregate type. Omit it if the type's topics
		// are missing, because it is only a consequence of that.
		if finding.Topic != "" || !lacksTopics[finding.Aggregate] {
			diagnosis.Findings = append(diagnosis.Findings, finding)
		}
	}

	if err != nil || missing == 0 {
		return err
	}

	applyWouldFail := func(err error) error {
		return fmt.Errorf("%d topics do not exist, and `cqrsflow topology apply` would fail: %w", missing, err)
	}

	plan, err := topics.Plan(ctx)
	if err != nil {
		return applyWouldFail(err)
	}

	changesBefore := len(plan.Changes)
	if err := topics.PlanSharedTopics(ctx, &plan); err != nil {
		return applyWouldFail(err)
	}

	missing += len(plan.Changes) - changesBefore // Verify does not report the shared topics.
	if err := topics.CheckCreatable(ctx, user, plan); err != nil {
		return applyWouldFail(err)
	}

	return fmt.Errorf("%d topics do not exist; run `cqrsflow topology apply`", missing)
}

// checkSharedTopics checks the topics that belong to no aggregate type.
func checkSharedTopics(ctx context.Context, topics *topology.Topology, d *Diagnosis) error {
	if err := topics.CheckSchemasTopic(ctx); err != nil {
		return err
	}

	d.addProblem(topics.CheckKeysTopic(ctx))
	d.addProblem(topics.CheckConsumersTopic(ctx))
	d.addProblem(topics.CheckOperationsTopic(ctx))
	return nil
}

// checkSchemas runs the schema check that a process runs at its start.
func (c *checker) checkSchemas(ctx context.Context, d *Diagnosis) {
	prog := c.program.Described(process.HasRole(c.settings, config.RoleCommand))
	result, err := process.SchemaHistory(c.client, c.settings).Check(ctx, prog)
	d.addProblem(err)
	for _, warning := range result.Warnings {
		d.addNote(warning.Summary + ": " + warning.Detail)
	}
}

// checkPostgres checks the login, the permission to write to the schemas, the clock, the versions of the read models,
// and the optional direct connection.
func (c *checker) checkPostgres(ctx context.Context, diagnosis *Diagnosis) error {
	if !c.usesServer("postgres.url") {
		return nil
	}

	diagnosis.Subject = "PostgreSQL"
	c.database = diagnosis
	conn, err := c.settings.Postgres.Database().Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()

	names := pg.Names{Prefix: c.settings.General.Prefix}
	schemas := []string{names.Views(), names.Meta()}
	for _, consumer := range c.program.StoredNames(c.settings) {
		schemas = append(schemas, names.Version(consumer, 1))
	}

	for _, err := range names.CheckWritable(ctx, conn, schemas...) {
		diagnosis.addProblem(err)
	}

	if len(diagnosis.Findings) == 0 {
		c.store, err = consumerserver.OpenStore(ctx, c.settings, c.log)
		diagnosis.addProblem(err)
	}

	if c.store != nil {
		problem, err := process.CompareClocks(ctx, clock.Clock{}, c.store.Pool())
		diagnosis.addProblem(err)
		if problem != "" {
			diagnosis.addProblem(errors.New(problem))
		}

		c.checkReadModels(ctx, diagnosis)
	}

	switch {
	case c.settings.Postgres.DirectURL != "":
		direct, err := c.settings.Postgres.Direct().ConnectDirectly(ctx, conn)
		if err != nil {
			return err
		}

		_ = direct.Close(ctx)
	case pg.Pooled(conn) && process.HasRole(c.settings, config.RoleAPI):
		diagnosis.addNote(fmt.Sprintf("the URL leads to a pooler, which works; with %s, callers that wait for a "+
			"read model "+
			"get their response sooner", c.settings.Name("postgres.direct_url")))
	}

	return nil
}

// checkReadModels compares the read models with their versions in the database, as a process does at its start.
func (c *checker) checkReadModels(ctx context.Context, d *Diagnosis) {
	if !process.HasRole(c.settings, config.RoleProject, config.RoleAPI) {
		return
	}

	enabled := slices.DeleteFunc(c.program.Consumers(c.settings), func(consumer consumerserver.Definition) bool {
		return consumer.Off
	})
	changes, err := c.store.CompareModels(ctx, consumerserver.ModelsOf(enabled)...)
	d.addProblem(err)
	for _, conflict := range changes.Conflicts {
		d.addProblem(errors.New(conflict))
	}

	for _, reversal := range changes.Reversals {
		d.addNote("ignore this in a rollback: " + reversal)
	}
}

// checkDatabaseOwner verifies that the read models were built from the topics that checkKafka has found.
func (c *checker) checkDatabaseOwner(ctx context.Context) error {
	// Another check may have used up the timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalCheckTimeout)
	defer cancel()

	owner := process.DatabaseCheck{
		Settings: c.settings,
		Client:   c.client,
		TopicIDs: c.topicIDs,
	}
	err := owner.Run(ctx, c.store)
	if pg.IsMissing(pg.SQLState(err)) { // The tables do not exist before the first start.
		return nil
	}

	return err
}

func (c *checker) checkSchemaRegistry(ctx context.Context, d *Diagnosis) error {
	if !process.HasRole(c.settings, config.RoleCommand) || c.settings.Schemas.URL == "" {
		return nil
	}

	d.Subject = "schema registry"
	_, err := process.RecordFormat(ctx, c.settings, c.program.Logs)
	return err
}
