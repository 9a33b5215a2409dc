package config

import (
	"fmt"
	"reflect"
)

// Section is a group of settings.
type Section struct {
	// Name selects its flags. Title and About are for help and documentation.
	Name, Title, About string
	// Struct is a struct whose fields have the tags that Settings describes. Fields that are not zero are a program's
	// own choice, which nothing overrides. If it has a method Check() error, that checks the rules that involve several
	// settings.
	Struct any
}

// Role is something that a process can do, as in the setting "roles".
type Role struct {
	Name string
	// RequiredKeys are the keys of the settings that it requires.
	RequiredKeys []string
	// Public roles are served on the public port. Signs is set if it sends or decides commands.
	Public, Signs bool
}

// Schema has the definitions of the settings of a program: those of the core and of its features. It is immutable.
type Schema struct {
	Sections []Section
	Settings []Setting
	Roles    []Role
}

// Core is the schema of a program without features.
var Core = NewSchema(nil, nil)

// NewSchema returns the schema with more sections and roles than the core has.
func NewSchema(sections []Section, roles []Role) *Schema {
	kafka, both := []string{"kafka.brokers"}, []string{"kafka.brokers", "postgres.url"}
	s := &Schema{
		Roles: append([]Role{
			{Name: RoleCommand, RequiredKeys: kafka, Signs: true},
			{Name: RoleProject, RequiredKeys: both},
			{Name: RoleReact, RequiredKeys: kafka, Signs: true},
			{Name: RoleAPI, RequiredKeys: both, Public: true, Signs: true},
		}, roles...),
	}
	for g := range reflect.TypeFor[Settings]().Fields() {
		if g.IsExported() {
			s.Sections = append(s.Sections, Section{
				Name:   g.Name,
				Title:  g.Tag.Get("title"),
				About:  g.Tag.Get("about"),
				Struct: reflect.Zero(g.Type).Interface(),
			})
		}
	}

	s.Sections = append(s.Sections, sections...)
	for i, section := range s.Sections {
		for f := range reflect.TypeOf(section.Struct).Fields() {
			if f.Tag.Get("key") == "" {
				continue
			}

			d := define(section.Name, f)
			d.section = i
			if d.Key == "roles" {
				d.OneOf = s.RoleNames()
			}

			s.Settings = append(s.Settings, d)
		}
	}

	return s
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
