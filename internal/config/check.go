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
func (s *Settings) check(errs *problems) {
	kafka := &s.Kafka
	if (kafka.TLSCert == "") != (kafka.TLSKey == "") {
		errs.add("kafka.tls.cert_file and kafka.tls.key_file must be set together; one of them is missing")
	}
	if kafka.SASLTokenURL != "" && kafka.SASLMechanism != "oauthbearer" {
		errs.add("kafka.sasl.token_url is set: it needs %s to be oauthbearer", s.Name("kafka.sasl.mechanism"))
	}

	// Each extension needs a name before its "=".
	if i := slices.IndexFunc(kafka.SASLExtensions, func(e string) bool { return strings.Index(e, "=") < 1 }); i >= 0 {
		errs.add("kafka.sasl.extensions has %q: it must be name=value", kafka.SASLExtensions[i])
	}

	usesOAuth := kafka.SASLMechanism == "oauthbearer"
	hasTokenFile := kafka.SASLTokenFile != ""
	hasTokenURL := kafka.SASLTokenURL != ""
	needsPassword := kafka.SASLMechanism != "none" && (!usesOAuth || !hasTokenFile)
	switch {
	case usesOAuth && hasTokenFile == hasTokenURL:
		errs.add("kafka.sasl.mechanism is %q: it needs either %s or %s",
			kafka.SASLMechanism, s.Name("kafka.sasl.token_file"), s.Name("kafka.sasl.token_url"))
	case needsPassword && (kafka.SASLUsername == "" || kafka.SASLPassword == ""):
		errs.add("kafka.sasl.mechanism is %q: it needs %s and %s",
			kafka.SASLMechanism, s.Name("kafka.sasl.username"), s.Name("kafka.sasl.password"))
	}

	if (s.Roles.TLSCert == "") != (s.Roles.TLSKey == "") {
		errs.add("http.tls.cert_file and http.tls.key_file must be set together; one of them is missing")
	}

	// Run the Check method of each section that has one.
	for _, v := range s.values {
		if section, ok := v.Addr().Interface().(interface{ Check() error }); ok {
			if err := section.Check(); err != nil {
				errs.add("%w", err)
			}
		}
	}

	if _, err := s.Principals.Services(); err != nil { // it also checks principal.keys
		errs.add("%v", err)
	}
	if _, err := s.Principals.Trusted(); err != nil {
		errs.add("%v", err)
	}
	if s.Topology.Replication == 0 {
		errs.add("replication is 0: it must be -1 (the brokers' default) or at least 1")
	}

	// A store that is rebuilt from the log needs the outcomes of the deduplication window, because they are the only
	// record of the commands that were accepted without events.
	const minRetention = 24 * time.Hour
	least := max(minRetention, s.Processor.DedupAge)
	if retention := s.Topology.CommandRetention; retention >= 0 && retention < least {
		errs.add("command_retention is %v: it must be at least 24h and processor.dedup_age, or negative for no limit",
			retention)
	}

	// A caller who may still repeat a command must also be able to look up its outcome.
	if retention := s.History.RejectionRetention; retention >= 0 && retention < least {
		errs.add("history.rejection_retention is %v: it must be at least 24h and processor.dedup_age, or negative "+
			"for no limit", retention)
	}
}

// RunningRoles returns the roles of this process.
func (s *Settings) RunningRoles() []Role {
	return slices.DeleteFunc(slices.Clone(s.schema.Roles), func(r Role) bool {
		return !slices.Contains(s.Roles.Roles, r.Name)
	})
}

// Exists reports whether the program defines a setting with the key.
func (s *Settings) Exists(key string) bool { return s.schema.find(key) != nil }

// Text returns the value of a string setting, or "" if the program does not define the setting. It lets a feature read
// the setting of another feature that it cannot import.
func (s *Settings) Text(key string) string {
	if setting := s.schema.find(key); setting != nil {
		return s.values[setting.section].Field(setting.field).String()
	}

	return ""
}

// Has reports whether a setting exists and has a value.
func (s *Settings) Has(key string) bool {
	if key == "postgres.url" && s.Postgres.CustomPool != nil {
		return true
	}

	setting := s.schema.find(key)
	return setting != nil && !s.values[setting.section].Field(setting.field).IsZero()
}

// FileKeys returns the keys of the settings that name a file or a folder to read, and that have a value.
func (s *Settings) FileKeys() []string {
	var keys []string
	for _, setting := range s.schema.Settings {
		if setting.Format == "path" && s.Has(setting.Key) {
			keys = append(keys, setting.Key)
		}
	}

	return keys
}

// Require returns an error if settings that the roles of this process require are missing. It ignores the keys in
// filledLater, which the process sets during startup. The error lists all missing settings and wraps event.ErrConfig.
func (s *Settings) Require(filledLater ...string) error {
	errs := &problems{}
	isMissing := func(key string) bool { return !s.Has(key) && !slices.Contains(filledLater, key) }
	for _, setting := range s.schema.Settings {
		var requiredBy []string
		for _, role := range s.RunningRoles() {
			if slices.Contains(role.RequiredKeys, setting.Key) && isMissing(setting.Key) {
				requiredBy = append(requiredBy, role.Name)
			}
		}

		switch {
		case len(requiredBy) == 1:
			errs.add("the role %s needs %s", requiredBy[0], s.Name(setting.Key))
		case len(requiredBy) > 1:
			errs.add("the roles %s need %s", strings.Join(requiredBy, ", "), s.Name(setting.Key))
		}
	}

	needsPrincipalKeys := slices.ContainsFunc(s.RunningRoles(), func(r Role) bool { return r.Signs })
	if s.Policies.Mode != "off" && isMissing("principal.keys") && needsPrincipalKeys {
		errs.add("policies are enforced, which needs %s in all processes, to prove who sent a command: create a "+
			"key with "+
			"`echo 2026a:$(openssl rand -base64 32)`; "+
			"or let every caller do everything by setting %s to off", s.Name("principal.keys"), s.Name("policy.mode"))
	}

	return errs.join()
}

// RequireKeys returns an error if any of the given settings has no value. neededBy names the subcommand or operation
// that needs the settings, for the error message.
func (s *Settings) RequireKeys(neededBy string, keys ...string) error {
	errs := &problems{}
	for _, setting := range s.schema.Settings {
		if slices.Contains(keys, setting.Key) && !s.Has(setting.Key) {
			errs.add("%s needs %s", neededBy, s.Name(setting.Key))
		}
	}

	return errs.join()
}

// Name returns the names of a setting for use in messages, such as "data (--data or CQRSFLOW_DATA)" on the command line
// and "cqrsflow.Config.DataDir (or CQRSFLOW_DATA)" in an application that embeds cqrsflow.
func (s *Settings) Name(key string) string {
	setting := cmp.Or(s.schema, Core).find(key)
	switch {
	case setting == nil:
		return key
	case s.fields[key] != "":
		return fmt.Sprintf("%s (or %s)", s.fields[key], setting.Env)
	case s.fields != nil: // An application that embeds cqrsflow has no flags.
		return setting.Env
	case setting.Flag == "":
		return fmt.Sprintf("%s (--%s, %s or %s)", key, setting.FileFlag(), setting.Env, setting.FileEnv())
	}

	return fmt.Sprintf("%s (--%s or %s)", key, setting.Flag, setting.Env)
}

// InvalidValue returns the error for a setting with an invalid value. It wraps err and event.ErrConfig.
func (s *Settings) InvalidValue(key string, err error) error {
	if errors.Is(err, event.ErrConfig) {
		return fmt.Errorf("%s: %w", s.Name(key), err)
	}

	return fmt.Errorf("%w: %s: %w", event.ErrConfig, s.Name(key), err)
}

// Name returns the command-line names of a core setting, like Settings.Name, without the need to load settings.
func Name(key string) string { return new(Settings).Name(key) }
