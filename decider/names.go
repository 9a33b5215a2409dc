package decider

import (
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var (
	validName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,40}$`)
	// wordStarts matches where a word begins in camel case, also after an abbreviation: AddLine, SetVATNumber.
	wordStarts = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z])`)
	sibilant   = regexp.MustCompile(`(s|x|z|ch|sh)$`)
	consonantY = regexp.MustCompile(`[^aeiou]y$`)
)

// nameOf returns the wire name of v, or "" if v is not a protobuf message.
func nameOf(v any) protoreflect.FullName {
	if m, ok := v.(proto.Message); ok {
		return m.ProtoReflect().Descriptor().FullName()
	}

	return ""
}

// commandName returns the default name of a command: see Handle.
func commandName(aggregate string, command proto.Message) string {
	words := wordStarts.ReplaceAllString(string(nameOf(command).Name()), "$1$3-$2$4")
	return strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(words, "_", "-")), "-"+aggregate)
}

// plural returns the regular English plural of name.
func plural(name string) string {
	switch {
	case sibilant.MatchString(name):
		return name + "es"
	case consonantY.MatchString(name):
		return name[:len(name)-1] + "ies"
	}

	return name + "s"
}
