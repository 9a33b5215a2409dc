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
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
)

// Source is a file of policies.
type Source struct {
	Name string
	Text []byte
}

//go:embed defaults/*.cedar
var defaults embed.FS

// Defaults returns the built-in policies, which docs/guides/policies.md describes.
func Defaults() []Source {
	// The files are compiled in, so the panics cannot happen.
	names, err := fs.Glob(defaults, "defaults/*.cedar")
	if err != nil || len(names) == 0 {
		panic(fmt.Sprintf("policy: cannot list the built-in policies: %v", err))
	}

	var sources []Source
	for _, name := range names {
		text, err := defaults.ReadFile(name)
		if err != nil {
			panic(fmt.Sprintf("policy: cannot read the built-in policies: %v", err))
		}

		sources = append(sources, Source{Name: name, Text: text})
	}

	return sources
}

// globEscaper escapes the characters that are special in a pattern of filepath.Glob.
var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// ReadDir reads the *.cedar files of a folder, in the order of their names. A folder without such files is an error,
// not an empty set of policies. Errors wrap event.ErrConfig.
func ReadDir(dir string) ([]Source, error) {
	names, err := filepath.Glob(filepath.Join(globEscaper.Replace(dir), "*.cedar"))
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

// ReadFiles reads the named files. If a name is a folder, it is read with ReadDir. Errors wrap event.ErrConfig.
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

		text, err := bounded.ReadFile(name, bounded.MaxConfigFile)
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
	// Line and Column count from 1. If the policy can be parsed, they point to its beginning.
	Line   int `json:"line"`
	Column int `json:"column,omitempty"`
	// Policy is the policy's ID. It is empty if the policy has no ID or cannot be parsed.
	Policy string `json:"policy,omitempty"`
	Reason string `json:"reason"`
}

// Error returns a message that begins with "file:line:", which editors understand.
func (p *Problem) Error() string {
	prefix := ""
	if p.Policy != "" {
		prefix = "policy " + p.Policy + ": "
	}

	return fmt.Sprintf("%s:%d: %s%s", p.File, p.Line, prefix, p.Reason)
}

// Unwrap returns event.ErrConfig.
func (p *Problem) Unwrap() error { return event.ErrConfig }

// Problems returns the problems that an error from Parse contains.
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

// policyID matches a valid policy ID.
var policyID = regexp.MustCompile(`^[a-z][a-z0-9-]{0,63}$`)

// Parse parses policies and validates them against the vocabulary. Every entity type, action and attribute must exist,
// and the types must match. A policy must test for an optional attribute before using it, and must be able to apply to
// at least one request. Each policy needs a unique ID: @id("a-name"). The error joins one *Problem for each mistake.
func Parse(vocabulary *Vocabulary, sources []Source) (*Set, error) {
	set := &Set{vocabulary: vocabulary, tested: map[string][]string{}, scopes: newCache[Scope]()}
	var problems []*Problem
	seen := map[string]*cedar.Policy{}
	for _, src := range sources {
		// Sources are decoded here, and not when they are read, because applications also embed their files.
		text, err := textfile.Decode(src.Text)
		if invalid, ok := errors.AsType[*textfile.InvalidUTF8Error](err); ok {
			problems = append(problems, &Problem{File: src.Name, Line: invalid.Line, Reason: invalid.Error()})
			continue
		}
		if problem := checkOperators(src.Name, string(text)); problem != nil {
			problems = append(problems, problem)
			continue
		}

		list, err := cedar.NewPolicyListFromBytes(src.Name, text)
		if err != nil {
			problems = append(problems, syntaxProblem(src, err))
			continue
		}

		for _, policy := range list {
			id := string(policy.Annotations()["id"])
			addProblem := func(reason string) {
				problems = append(problems, &Problem{
					File:   src.Name,
					Line:   policy.Position().Line,
					Column: policy.Position().Column,
					Policy: id,
					Reason: reason,
				})
			}
			first, duplicate := seen[id]
			switch {
			case id == "":
				addProblem(`it has no ID: write @id("a-name") before it`)
				continue
			case !policyID.MatchString(id) || id == DefaultDeny:
				addProblem("the ID must be a lower-case letter followed by lower-case letters, digits and dashes, " +
					"at most " +
					"64 characters, and not " + DefaultDeny)
				continue
			case duplicate:
				addProblem(fmt.Sprintf("the ID is not unique: %s:%d has it, too",
					first.Position().Filename, first.Position().Line))
				continue
			}

			seen[id] = policy
			if err := set.add(cedar.PolicyID(id), policy); err != nil {
				addProblem(strings.ReplaceAll(err.Error(), "\n", "; "))
			}
		}
	}

	if len(problems) > 0 {
		slices.SortStableFunc(problems, func(a, b *Problem) int {
			return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
		})
		errs := make([]error, len(problems))
		for i, problem := range problems {
			errs[i] = problem
		}

		return nil, errors.Join(errs...)
	}

	return set.WithAnonymous(nil)
}

// add validates a policy, and adds it to a set that is not in use yet.
func (s *Set) add(id cedar.PolicyID, policy *cedar.Policy) error {
	if err := checkLevels((*ast.Policy)(policy.AST())); err != nil {
		return err
	}

	fields, err := s.vocabulary.fieldsReadBy((*ast.Policy)(policy.AST()))
	if err != nil {
		return err
	}

	if err := s.addTestedRelations((*ast.Policy)(policy.AST())); err != nil {
		return err
	}

	if err := s.vocabulary.checkHolds(policy); err != nil {
		return err
	}

	validated, err := s.vocabulary.forValidation(policy)
	if err != nil {
		return err
	}

	if err := s.vocabulary.validator.Policy("", (*ast.Policy)(validated.AST())); err != nil {
		return err
	}

	evaluated, err := s.vocabulary.forEvaluation(policy)
	if err != nil {
		return err
	}

	namesStream, err := s.vocabulary.namesPersonalStream(policy)
	if err != nil {
		return err
	}
	if namesStream && policy.Effect() == cedar.Forbid {
		s.holds = append(s.holds, namedPolicy{id: id, policy: evaluated})
	}

	isStateful, err := readsStream(policy)
	if err != nil {
		return err
	}
	if isStateful {
		s.stateful = append(s.stateful, namedPolicy{id: id, policy: withoutConditions(policy)})
	}

	named := namedPolicy{id: id, policy: evaluated, fields: fields}
	if len(fields) > 0 {
		named.anyBody = forAnyBody(evaluated)
	}

	s.policies = append(s.policies, named)
	if policy.Effect() == cedar.Permit {
		s.possible = append(s.possible, namedPolicy{id: id, policy: withoutConditions(policy)})
	}

	return nil
}

// errorPosition matches the line and the column in a message of Cedar's parser.
var errorPosition = regexp.MustCompile(`<input>:(\d+):(\d+)`)

// missingToken matches the message of Cedar's parser about a missing token. The groups are the token that was found and
// the token that was expected.
var missingToken = regexp.MustCompile(`: exact got (.*) want (\S+)$`)

// syntaxProblem converts an error of Cedar's parser to a Problem with its position in the file.
func syntaxProblem(src Source, err error) *Problem {
	message := strings.TrimPrefix(err.Error(), "parser error: ")
	problem := &Problem{File: src.Name, Line: 1, Reason: message}
	position := errorPosition.FindStringSubmatch(message)
	if position == nil {
		return problem
	}

	problem.Line, _ = strconv.Atoi(position[1])
	problem.Column, _ = strconv.Atoi(position[2])
	_, detail, _ := strings.Cut(message, position[0])
	problem.Reason = "it cannot be parsed:" + detail

	if tokens := missingToken.FindStringSubmatch(problem.Reason); tokens != nil {
		found := cmp.Or(tokens[1], "the end")
		expected := tokens[2]
		problem.Reason = fmt.Sprintf("it cannot be parsed: there should be %s before %s", expected, found)
	}

	return problem
}
