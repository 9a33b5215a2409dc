package config

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Section is a group of settings.
type Section struct {
	// Name identifies the section in Schema.NewFlags. Title and About are for help and documentation.
	Name, Title, About string
	// Struct is a struct whose fields have the tags described at Settings. A non-zero field was set by the application,
	// and no other source overrides it. If the struct has a method Check() error, Load calls it to validate the rules
	// that involve several settings.
	Struct any
}

// Role is a kind of work that a process can do, such as deciding commands. The "roles" setting selects roles by name.
type Role struct {
	Name string
	// RequiredKeys are the keys of the settings that the role requires.
	RequiredKeys []string
	// Public is true if the role is served on the public port.
	Public bool
	// Signs is true if the role sends or decides commands, and therefore needs the principal keys.
	Signs bool
}

// Schema contains the definitions of all settings of a program, from the core and from features. It is immutable.
type Schema struct {
	Sections []Section
	Settings []Setting
	Roles    []Role

	// kafkaOptions are part of the schema so that every call of Load has them. See AddKafkaOptions.
	kafkaOptions []kgo.Opt
}

// Core is the schema of a program without features.
var Core = NewSchema(nil, nil)

// NewSchema returns the core's schema, extended with the given sections and roles. A role with the name of an
// existing role only adds its RequiredKeys to that role.
func NewSchema(sections []Section, roles []Role) *Schema {
	kafka := []string{"kafka.brokers"}
	kafkaAndPostgres := []string{"kafka.brokers", "postgres.url"}
	schema := &Schema{
		Roles: []Role{
			{Name: RoleCommand, RequiredKeys: kafka, Signs: true},
			{Name: RoleProject, RequiredKeys: kafkaAndPostgres},
			{Name: RoleReact, RequiredKeys: kafka, Signs: true},
			{Name: RoleAPI, RequiredKeys: kafkaAndPostgres, Public: true, Signs: true},
		},
	}
	for _, role := range roles {
		schema.addRole(role)
	}

	for sectionField := range reflect.TypeFor[Settings]().Fields() {
		if sectionField.IsExported() {
			schema.Sections = append(schema.Sections, Section{
				Name:   sectionField.Name,
				Title:  sectionField.Tag.Get("title"),
				About:  sectionField.Tag.Get("about"),
				Struct: reflect.Zero(sectionField.Type).Interface(),
			})
		}
	}

	schema.Sections = append(schema.Sections, sections...)
	for i, section := range schema.Sections {
		for field := range reflect.TypeOf(section.Struct).Fields() {
			if field.Tag.Get("key") == "" {
				continue
			}

			setting := define(section.Name, field)
			setting.section = i
			if setting.Key == "roles" {
				setting.OneOf = schema.RoleNames()
			}

			schema.Settings = append(schema.Settings, setting)
		}
	}

	return schema
}

func (s *Schema) addRole(role Role) {
	i := slices.Index(s.RoleNames(), role.Name)
	if i < 0 {
		s.Roles = append(s.Roles, role)
		return
	}

	s.Roles[i].RequiredKeys = slices.Concat(s.Roles[i].RequiredKeys, role.RequiredKeys)
}

// RoleNames returns the names of all roles.
func (s *Schema) RoleNames() (names []string) {
	for _, r := range s.Roles {
		names = append(names, r.Name)
	}

	return names
}

// find returns the setting with a key, or nil.
func (s *Schema) find(key string) *Setting {
	for i := range s.Settings {
		if s.Settings[i].Key == key {
			return &s.Settings[i]
		}
	}

	return nil
}

// Of returns the settings of the section whose Struct is a T. It panics if the schema has none.
func Of[T any](s *Settings) *T {
	for _, v := range s.values {
		if section, ok := v.Addr().Interface().(*T); ok {
			return section
		}
	}

	panic(fmt.Sprintf("config: there is no section %v", reflect.TypeFor[T]()))
}
