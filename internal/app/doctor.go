package app

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/topology"
)

// doctorTime is how long all checks may take. They run at the same time.
const doctorTime = 8 * time.Second

// Diagnosis is what is wrong with one thing that roles need. Without findings, it works.
type Diagnosis struct {
	Subject  string             `json:"subject"`
	Findings []topology.Finding `json:"findings"`
}

// add adds a finding for each error that is not nil, and reports whether all were.
func (d *Diagnosis) add(level topology.Level, errs ...error) (fine bool) {
	before := len(d.Findings)
	for _, err := range errs {
		if err != nil {
			d.Findings = append(d.Findings, topology.Finding{Level: level, Message: err.Error()})
		}
	}

	return len(d.Findings) == before
}

// Doctor tries what the roles of the settings need, and changes no data. It returns within ten seconds.
func Doctor(ctx context.Context, program *Program, s *config.Settings) []Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, doctorTime)
	defer cancel()
	p := &Process{Program: program, Settings: s, Log: slog.New(slog.DiscardHandler)}
	checks := []func(
		context.Context,
		*Diagnosis,
	){p.diagnoseSettings, p.diagnoseKafka, p.diagnosePostgres, p.diagnoseRegistry}
	for _, f := range program.Features {
		if f.Doctor != nil {
			checks = append(checks, func(ctx context.Context, d *Diagnosis) {
				subject, err := f.Doctor(ctx, p)
				d.Subject = subject
				d.add(topology.Problem, err)
			})
		}
	}

	all := make([]Diagnosis, len(checks))
	var running sync.WaitGroup
	for i, check := range checks {
		all[i].Findings = []topology.Finding{}
		running.Go(func() { check(ctx, &all[i]) })
	}

	running.Wait()
	if p.Client != nil {
		defer p.Client.Close()
	}

	if database := &all[2]; p.topicIDs != nil && p.Store != nil {
		// another check may have used up the time
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		// before the first start, there are no tables
		if err := p.ownDatabase(ctx, p.Store); !pgerror.Missing(pgerror.Code(err)) {
			database.add(topology.Problem, err)
		}
	}

	if p.Store != nil {
		p.Store.Close()
	}

	return slices.DeleteFunc(all, func(d Diagnosis) bool { return d.Subject == "" })
}

func (p *Process) diagnoseSettings(_ context.Context, d *Diagnosis) {
	d.Subject = "settings of the roles " + strings.Join(p.Settings.Roles.Roles, ",")
	d.add(topology.Problem, p.Program.Check(p.Settings, Options{Standalone: true}))
}

func (p *Process) diagnoseKafka(ctx context.Context, d *Diagnosis) {
	s := p.Settings
	if !p.needs("kafka.brokers") || !s.Has("kafka.brokers") {
		return
	}

	d.Subject = "Kafka"
	var err error
	if p.Kafka, err = s.Kafka.Options(); err == nil {
		p.Client, err = kafkaclient.New(p.Kafka...)
	}
	if !d.add(topology.Problem, err) {
		return
	}

	p.admin = kadm.NewClient(p.Client)
	t := p.Program.Topology(p.Client, s)
	use := topology.Usage{
		Decides:   p.Has(config.RoleCommand),
		Reacts:    p.Has(config.RoleReact),
		Projects:  p.Has(config.RoleProject),
		Publishes: p.publishes(),
	}
	rights, err := t.MissingACLs(ctx, principalOf(&s.Kafka), use)
	d.Findings = append(d.Findings, rights...)
	if !d.add(topology.Problem, err) || slices.ContainsFunc(rights, func(f topology.Finding) bool {
		return f.Level == topology.Problem
	}) {
		return
	}

	if d.add(topology.Problem, diagnoseTopics(ctx, t, principalOf(&s.Kafka), d)) &&
		d.add(topology.Problem, p.ownPrefix(ctx)) {
		p.topicIDs, _ = t.RecordedTopicIDs(ctx) // it has just been read
		p.diagnoseSchemas(ctx, t, d)
	}
}

// principalOf returns the name by which the brokers probably know a user.
func principalOf(k *config.Kafka) string {
	switch {
	case k.SASLMechanism == "oauthbearer":
		return "SUBJECT-OF-THE-TOKEN"
	case k.TLSCert != "" && k.SASLUsername == "":
		return "SUBJECT-OF-THE-CERTIFICATE"
	}

	return cmp.Or(k.SASLUsername, "ANONYMOUS")
}

// diagnoseTopics adds the findings of `topology verify`. Missing topics are its error instead, which says who can
// create them.
func diagnoseTopics(ctx context.Context, t *topology.Topology, user string, d *Diagnosis) error {
	found, err := t.Verify(ctx)
	absent, incomplete := 0, map[string]bool{}
	for _, f := range found {
		if f.Setting == topology.SettingExistence {
			absent, incomplete[f.Aggregate] = absent+1, true
		} else if f.Topic != "" || !incomplete[f.Aggregate] { // without topics, nothing can have been recorded
			d.Findings = append(d.Findings, f)
		}
	}

	if err != nil || absent == 0 {
		return err
	}

	plan, err := t.Plan(ctx)
	if err == nil {
		planned := len(plan.Changes)
		err = t.PlanSchemasTopic(ctx, &plan)
		absent += len(plan.Changes) - planned // Verify does not report the schemas topic
	}

	if err == nil {
		err = t.CheckCreatable(ctx, user, plan)
	}
	if err != nil {
		return fmt.Errorf("%d topics do not exist, and `cqrsflow topology apply` would fail: %w", absent, err)
	}

	return fmt.Errorf("%d topics do not exist; run `cqrsflow topology apply`", absent)
}

func (p *Process) diagnosePostgres(ctx context.Context, d *Diagnosis) {
	s := p.Settings
	if !p.needs("postgres.url") || !s.Has("postgres.url") {
		return
	}

	d.Subject = "PostgreSQL"
	conn, err := s.Postgres.Database().Connect(ctx)
	if !d.add(topology.Problem, err) {
		return
	}
	defer func() { _ = conn.Close(ctx) }()
	names := pgschema.Names{Prefix: s.General.Prefix}
	wanted := []string{names.Views(), names.Meta()}
	for _, c := range p.Program.Consumers(s) {
		wanted = append(wanted, names.Version(c.Model.Name(), 1))
	}

	if d.add(topology.Problem, names.Writable(ctx, conn, wanted...)...) {
		p.Store, err = pgstore.Open(ctx, StoreConfig(s, p.Log))
		d.add(topology.Problem, err)
	}

	switch {
	case s.Postgres.DirectURL != "":
		if direct, err := s.Postgres.Direct().Bypass(ctx, conn); d.add(topology.Problem, err) {
			_ = direct.Close(ctx)
		}
	case pgschema.Pooled(conn) && p.Has(config.RoleAPI):
		d.add(topology.Note,
			fmt.Errorf("the URL leads to a pooler, which works; with %s, callers who wait for a read model are "+
				"answered sooner", s.Name("postgres.direct_url")))
	}
}

func (p *Process) diagnoseRegistry(ctx context.Context, d *Diagnosis) {
	if p.Has(config.RoleCommand) && p.Settings.Schemas.URL != "" {
		d.Subject = "schema registry"
		_, err := RecordFormat(ctx, p.Settings, p.Program.Logs)
		d.add(topology.Problem, err)
	}
}
