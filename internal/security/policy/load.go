package policy

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/cqrsflow/cqrsflow/event"
)

// Source is a file of policies.
type Source struct {
	Name string
	Text []byte
}

//go:embed defaults/*.cedar
var defaults embed.FS

// Defaults returns the built-in policies: see docs/policies.md.
func Defaults() []Source {
	names, err := fs.Glob(defaults, "defaults/*.cedar")
	var out []Source
	for _, name := range names {
		var text []byte
		if text, err = defaults.ReadFile(name); err != nil {
			break
		}

		out = append(out, Source{Name: name, Text: text})
	}

	if err != nil || len(out) == 0 {
		panic(fmt.Sprintf("policy: the built-in policies: %v", err)) // cannot happen: they are compiled in
	}

	return out
}

// ReadDir reads the files *.cedar of a folder, in the order of their names. A folder without any is an error, not an
// empty set of policies. Errors wrap event.ErrConfig.
func ReadDir(dir string) ([]Source, error) {
	names, err := filepath.Glob(
		filepath.Join(strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(dir), "*.cedar"))
	if err != nil {
		return nil, fmt.Errorf("%w: policies: %s: %w", event.ErrConfig, dir, err)
	}

	if len(names) == 0 {
		if _, err := os.Stat(dir); err != nil {
			return nil, fmt.Errorf("%w: policies: %w", event.ErrConfig, err)
		}

		return nil, fmt.Errorf("%w: policies: the folder %s has no file *.cedar", event.ErrConfig, dir)
	}

	return ReadFiles(names...)
}

// ReadFiles reads files, and folders as ReadDir does. Errors wrap event.ErrConfig.
func ReadFiles(names ...string) ([]Source, error) {
	var out []Source
	for _, name := range names {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			inside, err := ReadDir(name)
			if err != nil {
				return nil, err
			}

			out = append(out, inside...)
			continue
		}

		text, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("%w: policies: %w", event.ErrConfig, err)
		}

		out = append(out, Source{Name: name, Text: text})
	}

	return out, nil
}

// Problem is a mistake in a policy. It wraps event.ErrConfig.
type Problem struct {
	File string `json:"file"`
	// Line and Column count from 1. They are those of the beginning of the policy, if it can be parsed.
	Line   int `json:"line"`
	Column int `json:"column,omitempty"`
	// Policy is the policy's ID; empty if it has none or cannot be parsed.
	Policy string `json:"policy,omitempty"`
	Reason string `json:"reason"`
}

// Error returns a message that begins with "file:line:", which editors understand.
func (p *Problem) Error() string {
	who := ""
	if p.Policy != "" {
		who = "policy " + p.Policy + ": "
	}

	return fmt.Sprintf("%s:%d: %s%s", p.File, p.Line, who, p.Reason)
}

// Unwrap returns event.ErrConfig.
func (p *Problem) Unwrap() error { return event.ErrConfig }

// Problems returns the problems in an error of Parse.
func Problems(err error) []*Problem {
	var out []*Problem
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			out = append(out, Problems(e)...)
		}
	} else if p, ok := errors.AsType[*Problem](err); ok {
		out = append(out, p)
	}

	return out
}

var policyID = regexp.MustCompile(`^[a-z][a-z0-9-]{0,63}$`)

// Parse parses policies and checks them against the vocabulary: every entity type, action and attribute must exist,
// types must fit, a policy must test for optional attributes before it uses them, and there must be requests that it
// can apply to. Each policy needs a unique ID: @id("a-name"). The error joins a *Problem for each mistake.
func Parse(v *Vocabulary, sources []Source) (*Set, error) {
	s := &Set{vocabulary: v}
	var problems []*Problem
	seen := map[string]*cedar.Policy{}
	for _, src := range sources {
		list, err := cedar.NewPolicyListFromBytes(src.Name, src.Text)
		if err != nil {
			problems = append(problems, syntaxProblem(src, err))
			continue
		}

		for _, p := range list {
			id := string(p.Annotations()["id"])
			bad := func(reason string) {
				problems = append(problems, &Problem{
					File:   src.Name,
					Line:   p.Position().Line,
					Column: p.Position().Column,
					Policy: id,
					Reason: reason,
				})
			}
			first, twice := seen[id]
			switch {
			case id == "":
				bad(`it has no ID: write @id("a-name") before it`)
				continue
			case !policyID.MatchString(id) || id == DefaultDeny:
				bad("the ID must be a lower-case letter followed by lower-case letters, digits and dashes, at most " +
					"64 characters, and not " + DefaultDeny)
				continue
			case twice:
				bad(fmt.Sprintf("the ID is not unique: %s:%d has it, too",
					first.Position().Filename, first.Position().Line))
				continue
			}

			seen[id] = p
			if err := v.validator.Policy("", (*ast.Policy)(p.AST())); err != nil {
				bad(strings.ReplaceAll(err.Error(), "\n", "; "))
				continue
			}

			s.policies = append(s.policies, namedPolicy{cedar.PolicyID(id), p})
			if may := withoutConditions(p); may != nil {
				s.possible = append(s.possible, namedPolicy{cedar.PolicyID(id), may})
			}
		}
	}

	if len(problems) > 0 {
		slices.SortStableFunc(problems, func(a, b *Problem) int {
			return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
		})
		errs := make([]error, len(problems))
		for i, p := range problems {
			errs[i] = p
		}

		return nil, errors.Join(errs...)
	}

	return s.WithAnonymous(nil)
}

var errorPosition = regexp.MustCompile(`<input>:(\d+):(\d+)`)

// missingToken matches the message of Cedar's parser about a missing token: the token that it got, and the one that it
// wants.
var missingToken = regexp.MustCompile(`: exact got (.*) want (\S+)$`)

// syntaxProblem turns an error of Cedar's parser into a Problem with its place in the file.
func syntaxProblem(src Source, err error) *Problem {
	p := &Problem{File: src.Name, Line: 1, Reason: strings.TrimPrefix(err.Error(), "parser error: ")}
	if at := errorPosition.FindStringSubmatchIndex(p.Reason); at != nil {
		p.Line, _ = strconv.Atoi(p.Reason[at[2]:at[3]])
		p.Column, _ = strconv.Atoi(p.Reason[at[4]:at[5]])
		p.Reason = "it cannot be parsed:" + p.Reason[at[1]:]
		if found := missingToken.FindStringSubmatch(p.Reason); found != nil {
			if found[1] == "" {
				found[1] = "the end"
			}

			p.Reason = fmt.Sprintf("it cannot be parsed: there should be %s before %s", found[2], found[1])
		}
	}

	return p
}
