package accounts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// maxReportedLines is the maximum number of invalid lines that an error lists.
const maxReportedLines = 100

type userImportCmd struct {
	cmdline.OpsFlags
	File string `arg:"" help:"File with one JSON object per line, or - for standard input. The fields are id, email, name and passwordHash, and optionally roles and language."`
}

// importLine is a valid line of the file.
type importLine struct {
	number int
	data   json.RawMessage
}

// importedLine is the result of a line.
type importedLine struct {
	Line int `json:"line"`
	identity.ImportResult
}

// Run checks the whole file before it imports the first user, so that an invalid file changes nothing.
func (c *userImportCmd) Run(env *cmdline.Env) error {
	api, err := c.Ops(env, "user import")
	if err != nil {
		return err
	}

	content, err := c.read(env)
	if err != nil {
		return fmt.Errorf("read the users: %w", err)
	}

	var page identity.Users
	if err := api.Call(env.Ctx, http.MethodGet, "/users", url.Values{"limit": {"1"}}, nil, &page); err != nil {
		return err
	}

	lines, err := parseImport(content, page.Roles)
	if err != nil {
		return err
	}

	results, err := sendImport(env, api, lines)
	if err != nil {
		return err
	}

	return c.Print(env, results, func(w io.Writer) {
		counts := map[string]int{}
		for _, result := range results {
			counts[result.Status]++
		}

		fmt.Fprintf(w, "created\t%d\n", counts[identity.ImportCreated])
		fmt.Fprintf(w, "skipped, because the account exists\t%d\n", counts[identity.ImportExists])
		fmt.Fprintf(w, "skipped, because the account was erased\t%d\n", counts[identity.ImportErased])
	})
}

func (c *userImportCmd) read(env *cmdline.Env) ([]byte, error) {
	const limit = 64 * bounded.MiB
	if c.File == "-" {
		return textfile.ReadAll(env.Stdin, limit)
	}

	return textfile.ReadFile(c.File, limit)
}

// parseImport returns the lines that are not blank, or an error that lists the invalid lines.
func parseImport(content []byte, availableRoles []string) ([]importLine, error) {
	var lines []importLine
	var faults []string
	seen := firstLines{}
	number := 0
	for data := range bytes.Lines(content) {
		number++
		line := importLine{number: number, data: bytes.TrimSpace(data)}
		if len(line.data) == 0 {
			continue
		}

		if err := line.check(availableRoles, seen); err != nil {
			faults = append(faults, fmt.Sprintf("line %d: %v", number, err))
		}

		lines = append(lines, line)
	}

	switch {
	case len(lines) == 0:
		return nil, cmdline.UsageErrorf("the file contains no users")
	case len(faults) > 0:
		reported := faults[:min(len(faults), maxReportedLines)]
		return nil, fmt.Errorf("nothing was imported, because %d of %d lines are invalid:\n%s",
			len(faults), len(lines), strings.Join(reported, "\n"))
	}

	return lines, nil
}

// firstLines maps each address and each ID to the number of the line that has it.
type firstLines map[string]int

// check validates the line, and adds its address and its ID to seen.
func (l importLine) check(availableRoles []string, seen firstLines) error {
	if len(l.data) > identity.MaxImportLine {
		return fmt.Errorf("it has more than %d bytes; each line must be one user", identity.MaxImportLine)
	}

	user, err := identity.ParseImportedUser(l.data, availableRoles)
	switch {
	case err != nil:
		return err
	case seen[user.Email()] != 0:
		return fmt.Errorf("email: line %d has the same address, if case is ignored", seen[user.Email()])
	case seen[user.ID] != 0:
		return fmt.Errorf("id: line %d has the same ID", seen[user.ID])
	}

	seen[user.Email()] = l.number
	seen[user.ID] = l.number
	return nil
}

// sendImport sends the lines in batches.
func sendImport(env *cmdline.Env, api cmdline.Client, lines []importLine) ([]importedLine, error) {
	var results []importedLine
	for batch := range slices.Chunk(lines, identity.MaxImportBatch) {
		var request identity.ImportRequest
		for _, line := range batch {
			request.Users = append(request.Users, line.data)
		}

		var response identity.ImportResponse
		if err := api.Post(env.Ctx, "/users/import", request, &response); err != nil {
			return nil, fmt.Errorf("the import has stopped at line %d; run the same command again to complete it: %w",
				batch[0].number, err)
		}
		if len(response.Results) != len(batch) {
			return nil, fmt.Errorf("the server has returned %d results for %d users", len(response.Results), len(batch))
		}

		for i, result := range response.Results {
			results = append(results, importedLine{Line: batch[i].number, ImportResult: result})
		}
	}

	return results, nil
}
