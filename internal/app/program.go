package app

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Program is a whole program: its own parts and its features. It never changes.
type Program struct {
	*program.Set
	Features []*Feature
	// Schema has the settings of the core and of the features.
	Schema *config.Schema
}

// apiPaths are the paths of the core's API that begin with a word of their own; v1Paths finds those in the routes of a
// feature.
var (
	apiPaths = []string{"/v1/commands", "/v1/events", "/v1/pipeline", "/v1/principal"}
	v1Paths  = regexp.MustCompile(`/v1/[a-z-]+`)
)

// NewProgram checks the parts, and connects them. Errors wrap event.ErrConfig.
func NewProgram[P AnyPart](parts ...P) (*Program, error) {
	p := &Program{}
	b := program.Built{Others: []string{"processor"}, Paths: slices.Clone(apiPaths)}
	var own []program.Part
	var sections []config.Section
	var roles []config.Role
	for i, wrapped := range parts {
		part := wrapped.get()
		if part == (Part{}) {
			return nil, fmt.Errorf("%w: part %d is the zero cqrsflow.Part; create parts with functions such as "+
				"cqrsflow.Aggregate", event.ErrConfig, i+1)
		}

		f := part.feature
		if f == nil {
			own = append(own, *part.domain)
			continue
		}

		if p.Feature(f.Name) != nil {
			return nil, fmt.Errorf("%w: the program has the part %s twice", event.ErrConfig, f.Name)
		}

		p.Features = append(p.Features, f)
		b.Types = slices.Concat(b.Types, f.Closed, f.Aggregates)
		b.Closed = append(b.Closed, f.Closed...)
		b.Paths = append(b.Paths, v1Paths.FindAllString(f.Routes, -1)...)
		if f.Settings.Struct != nil {
			sections = append(sections, f.Settings)
		}
		if f.Role.Name != "" {
			roles = append(roles, f.Role)
		}
	}

	p.Schema = config.NewSchema(sections, roles)
	defaults, err := config.Load(config.Input{Schema: p.Schema})
	if err != nil {
		return nil, err
	}

	p.Set = &program.Set{Types: b.Types, Closed: b.Closed} // to reserve the names of the built-in consumers
	for _, c := range p.Consumers(defaults) {
		b.Projections = append(b.Projections, c.Projection)
	}

	if p.Set, err = program.New(b, own...); err != nil {
		return nil, err
	}
	if len(p.Open()) == 0 {
		return nil, fmt.Errorf("%w: this program has no aggregates: add cqrsflow.Aggregate", event.ErrConfig)
	}

	return p, nil
}

// Feature returns the feature with a name, or nil.
func (p *Program) Feature(name string) *Feature {
	for _, f := range p.Features {
		if f.Name == name {
			return f
		}
	}

	return nil
}

// Check returns the settings that the roles of a process need, but do not have, and the validation rules that do not
// compile. Errors wrap event.ErrConfig.
func (p *Program) Check(s *config.Settings, o Options) error {
	var later []string
	if o.Embed {
		later = []string{"kafka.brokers", "postgres.url"}
	}
	if o.local(s) {
		later = append(later, "principal.keys")
	}

	errs := []error{s.Require(later...), p.CheckRules()}
	for _, f := range p.Features {
		if f.Check != nil {
			errs = append(errs, f.Check(s, o.local(s)))
		}
	}

	return errors.Join(errs...)
}
