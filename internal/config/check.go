package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// check applies the rules that involve more than one setting.
func (s *Settings) check(p *problems) {
	k := &s.Kafka
	if (k.TLSCert == "") != (k.TLSKey == "") {
		p.add("kafka.tls.cert_file and kafka.tls.key_file must be set together; one of them is missing")
	}
	if k.SASLTokenURL != "" && k.SASLMechanism != "oauthbearer" {
		p.add("kafka.sasl.token_url is set: it needs %s to be oauthbearer", s.Name("kafka.sasl.mechanism"))
	}

	if i := slices.IndexFunc(k.SASLExtensions, func(e string) bool { return strings.Index(e, "=") < 1 }); i >= 0 {
		p.add("kafka.sasl.extensions has %q: it must be name=value", k.SASLExtensions[i])
	}

	switch m := k.SASLMechanism; {
	case m == "none":
	case m == "oauthbearer" && (k.SASLTokenFile == "") == (k.SASLTokenURL == ""):
		p.add("kafka.sasl.mechanism is %q: it needs either %s or %s",
			m, s.Name("kafka.sasl.token_file"), s.Name("kafka.sasl.token_url"))
	case m == "oauthbearer" && k.SASLTokenFile != "":
	default:
		if k.SASLUsername == "" || k.SASLPassword == "" {
			p.add("kafka.sasl.mechanism is %q: it needs %s and %s",
				m, s.Name("kafka.sasl.username"), s.Name("kafka.sasl.password"))
		}
	}

	if (s.Roles.TLSCert == "") != (s.Roles.TLSKey == "") {
		p.add("http.tls.cert_file and http.tls.key_file must be set together; one of them is missing")
	}

	for _, v := range s.values {
		if section, ok := v.Addr().Interface().(interface{ Check() error }); ok {
			if err := section.Check(); err != nil {
				p.add("%w", err)
			}
		}
	}

	if _, err := s.Principals.Keyring(); err != nil {
		p.add("%v", err)
	}
	if s.Topology.Replication == 0 {
		p.add("replication is 0: it must be -1 (the brokers' default) or at least 1")
	}

	if r := s.Topology.CommandRetention; r >= 0 && r < 24*time.Hour {
		p.add("command_retention is %v: it must be at least 24h, or negative for no limit", r)
	}
}

// RunningRoles returns the roles of this process.
func (s *Settings) RunningRoles() []Role {
	return slices.DeleteFunc(slices.Clone(s.schema.Roles), func(r Role) bool {
		return !slices.Contains(s.Roles.Roles, r.Name)
	})
}

// Exists reports whether the program has a setting.
func (s *Settings) Exists(key string) bool { return s.schema.find(key) != nil }

// Text returns the value of a setting that is a string; empty if the program does not have it. It is for a feature that
// cannot import the one whose setting it is.
func (s *Settings) Text(key string) string {
	if d := s.schema.find(key); d != nil {
		return s.values[d.section].Field(d.field).String()
	}

	return ""
}

// Has reports whether a setting exists and has a value.
func (s *Settings) Has(key string) bool {
	d := s.schema.find(key)
	return d != nil && !s.values[d.section].Field(d.field).IsZero() ||
		key == "postgres.url" && s.Postgres.CustomPool != nil
}

// Require reports the settings that are missing but required by the roles of this process, except those with the keys
// later, which will be filled at its start. Its error joins them all and wraps event.ErrConfig.
func (s *Settings) Require(later ...string) error {
	p := &problems{}
	missing := func(key string) bool { return !s.Has(key) && !slices.Contains(later, key) }
	for _, d := range s.schema.Settings {
		var need []string
		for _, role := range s.RunningRoles() {
			if slices.Contains(role.RequiredKeys, d.Key) && missing(d.Key) {
				need = append(need, role.Name)
			}
		}

		switch len(need) {
		case 0:
		case 1:
			p.add("the role %s needs %s", need[0], s.Name(d.Key))
		default:
			p.add("the roles %s need %s", strings.Join(need, ", "), s.Name(d.Key))
		}
	}

	if s.Policies.Mode != "off" && missing("principal.keys") &&
		slices.ContainsFunc(s.RunningRoles(), func(r Role) bool {
			return r.Signs
		}) {
		p.add("policies are enforced, which needs %s in all processes, to prove who sent a command: create a key with "+
			"`echo 2026a:$(openssl rand -base64 32)`; "+
			"or let every caller do everything by setting %s to off", s.Name("principal.keys"), s.Name("policy.mode"))
	}

	return p.join()
}

// RequireKeys is like Require, for a command instead of roles. what is the command's name, for the error.
func (s *Settings) RequireKeys(what string, keys ...string) error {
	p := &problems{}
	for _, d := range s.schema.Settings {
		if slices.Contains(keys, d.Key) && !s.Has(d.Key) {
			p.add("%s needs %s", what, s.Name(d.Key))
		}
	}

	return p.join()
}

// Name returns the ways in which this program can be given a setting, for messages: "data (--data or CQRSFLOW_DATA)" on
// the command line, and "cqrsflow.Config.Data (or CQRSFLOW_DATA)" inside another program.
func (s *Settings) Name(key string) string {
	d := cmp.Or(s.schema, Core).find(key)
	switch {
	case d == nil:
		return key
	case s.fields[key] != "":
		return fmt.Sprintf("%s (or %s)", s.fields[key], d.Env)
	case s.fields != nil:
		return d.Env
	case d.Flag == "":
		return fmt.Sprintf("%s (--%s, %s or %s)", key, d.FileFlag(), d.Env, d.FileEnv())
	}

	return fmt.Sprintf("%s (--%s or %s)", key, d.Flag, d.Env)
}

// InvalidValue returns the error for a setting with a wrong value. It wraps err and event.ErrConfig.
func (s *Settings) InvalidValue(key string, err error) error {
	if errors.Is(err, event.ErrConfig) {
		return fmt.Errorf("%s: %w", s.Name(key), err)
	}

	return fmt.Errorf("%w: %s: %w", event.ErrConfig, s.Name(key), err)
}

// Name is Settings.Name for a setting of the core on the command line.
func Name(key string) string { return new(Settings).Name(key) }
