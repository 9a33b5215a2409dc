package accounts

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// userCmd groups the subcommands that manage users. All but Restore call the operations port of a process with the
// "identity" role.
type userCmd struct {
	Create      userCreateCmd      `cmd:"" help:"Create a user, such as the first administrator. The e-mail address does not have to be confirmed."`
	Import      userImportCmd      `cmd:"" help:"Import users with their bcrypt or Argon2 password hashes. Existing accounts are not changed, so an interrupted import can be repeated."`
	List        userListCmd        `cmd:"" help:"List users, latest first."`
	Roles       userRolesCmd       `cmd:"" help:"Replace the roles of a user, effective immediately."`
	Lock        userLockCmd        `cmd:"" help:"Lock a user and end all sessions of the user."`
	Unlock      userUnlockCmd      `cmd:"" help:"Unlock a user who was locked or has no login attempts left."`
	ResetFactor userResetFactorCmd `cmd:"" help:"Remove a user's lost second factor and its recovery codes, and end all sessions of the user. The user is notified by mail."`
	Forget      userForgetCmd      `cmd:"" help:"Delete a user and all personal data permanently. Prints a receipt."`
	Restore     userRestoreCmd     `cmd:"" help:"Restore the accounts from the accounts file of a backup, after a loss of PostgreSQL. Erased users stay erased, and all sessions end."`
}

// newUserCmd returns the "user" subcommands, with their shared flags initialized.
func newUserCmd(prog *program.Program) userCmd {
	opsFlags := func() cmdline.OpsFlags {
		return cmdline.OpsFlags{Settings: cmdline.NewSettings("General", "Client", "Operator")}
	}
	userFlags := func() oneUserFlags { return oneUserFlags{OpsFlags: opsFlags()} }
	return userCmd{
		Create:      userCreateCmd{OpsFlags: opsFlags()},
		Import:      userImportCmd{OpsFlags: opsFlags()},
		List:        userListCmd{OpsFlags: opsFlags()},
		Roles:       userRolesCmd{oneUserFlags: userFlags()},
		Lock:        userLockCmd{oneUserFlags: userFlags()},
		Unlock:      userUnlockCmd{oneUserFlags: userFlags()},
		ResetFactor: userResetFactorCmd{oneUserFlags: userFlags()},
		Forget:      userForgetCmd{oneUserFlags: userFlags()},
		Restore: userRestoreCmd{
			Settings: cmdline.SettingsOf(prog.Schema, "General", "Kafka", "Postgres", keysSetting, "Operator"),
		},
	}
}

// oneUserFlags are the flags of the subcommands that act on a single user.
type oneUserFlags struct {
	cmdline.OpsFlags
	User string `arg:"" help:"The user's ID, as in 'user list', or e-mail address."`
}

// postAction requests an action, such as "lock", on the user, and sends body with the request. If the user is given by
// e-mail address, it looks up the ID first. If result is nil, postAction prints a confirmation. Otherwise it decodes
// the response into result.
func (f *oneUserFlags) postAction(env *cmdline.Env, action string, body, result any) error {
	byAddress := strings.Contains(f.User, "@")
	if _, err := wire.ParseStreamID(f.User); err != nil && !byAddress {
		return cmdline.UsageErrorf(
			"%q is neither an e-mail address nor a user's ID; `cqrsflow user list` shows both", f.User)
	}

	api, err := f.Ops(env, "user "+action)
	if err != nil {
		return err
	}

	if byAddress {
		var found identity.Users
		if err := api.Call(env.Ctx, http.MethodGet, "/users", url.Values{"email": {f.User}}, nil, &found); err != nil {
			return err
		}
		if len(found.Items) == 0 {
			return fmt.Errorf("%w: no user with the address %s", event.ErrNotFound, f.User)
		}

		f.User = found.Items[0].ID
	}

	if err := api.Post(env.Ctx, "/users/"+url.PathEscape(f.User)+"/"+action, body, result); err != nil {
		return err
	}
	if result != nil {
		return nil
	}

	return f.Print(env, map[string]string{"user": f.User, "done": action}, func(w io.Writer) {
		fmt.Fprintf(w, "%s: done\n", f.User)
	})
}

// maxStdinPassword is the maximum number of bytes that --password-stdin reads.
const maxStdinPassword = 64 << 10

type userCreateCmd struct {
	cmdline.OpsFlags
	Email         string   `arg:"" help:"E-mail address of the user."`
	Name          string   `required:"" help:"Name of the user."`
	Roles         []string `help:"Roles of the user: admin, auditor, clerk, customer, and those in identity.roles."`
	Language      string   `help:"Language of the user's mails, such as de or pt-BR. Without it, identity.mail_language applies."`
	PasswordStdin bool     `name:"password-stdin" help:"Read the password from standard input. Otherwise a password is generated and printed."`
}

func (c *userCreateCmd) Run(env *cmdline.Env) error {
	api, err := c.Ops(env, "user create")
	if err != nil {
		return err
	}

	created := struct {
		ID       string `json:"id"`
		Password string `json:"password,omitempty"`
	}{Password: rand.Text()}
	password := created.Password
	if c.PasswordStdin {
		input, err := textfile.ReadAll(env.Stdin, maxStdinPassword)
		if err != nil {
			return fmt.Errorf("read the password: %w", err)
		}

		password = strings.TrimRight(string(input), "\n")
		created.Password = ""
		if password == "" {
			return cmdline.UsageErrorf("no password on standard input")
		}
	}

	in := map[string]any{
		"email":    c.Email,
		"name":     c.Name,
		"password": password,
		"roles":    c.Roles,
		"language": c.Language,
	}
	if err := api.Post(env.Ctx, "/users", in, &created); err != nil {
		return err
	}

	return c.Print(env, created, func(w io.Writer) {
		fmt.Fprintf(w, "user\t%s\n", created.ID)
		if created.Password != "" {
			fmt.Fprintf(w, "password\t%s\n", created.Password)
		}
	})
}

type userListCmd struct {
	cmdline.OpsFlags
}

func (c *userListCmd) Run(e *cmdline.Env) error {
	api, err := c.Ops(e, "user list")
	if err != nil {
		return err
	}

	all, err := cmdline.AllPages[identity.User](e.Ctx, api, "/users", url.Values{"limit": {"200"}})
	if err != nil {
		return err
	}

	return c.Print(e, all, func(w io.Writer) {
		fmt.Fprintln(w, "USER\tE-MAIL\tSTATUS\tROLES\tTOTP\tREGISTERED")
		for _, u := range all {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%t\t%s\n", u.ID, u.Email, u.Status, strings.Join(u.Roles, ","), u.TOTP,
				u.RegisteredAt.UTC().Format("2006-01-02T15:04:05Z"))
		}
	})
}

type userRolesCmd struct {
	oneUserFlags
	Roles []string `arg:"" optional:"" help:"The new roles: admin, auditor, clerk, customer, and those in identity.roles; without any, all roles are removed."`
}

func (c *userRolesCmd) Run(e *cmdline.Env) error {
	return c.postAction(e, "roles", map[string]any{"roles": append([]string{}, c.Roles...)}, nil)
}

type userLockCmd struct {
	oneUserFlags
	Reason string `default:"locked_by_operator" help:"The reason, as one word such as reported_stolen."`
}

func (c *userLockCmd) Run(e *cmdline.Env) error {
	return c.postAction(e, "lock", map[string]string{"reason": c.Reason}, nil)
}

type userUnlockCmd struct{ oneUserFlags }

func (c *userUnlockCmd) Run(e *cmdline.Env) error {
	return c.postAction(e, "unlock", struct{}{}, nil)
}

type userResetFactorCmd struct{ oneUserFlags }

func (c *userResetFactorCmd) Run(e *cmdline.Env) error {
	return c.postAction(e, "reset-factor", struct{}{}, nil)
}

type userForgetCmd struct {
	oneUserFlags
	Yes bool `help:"Confirm that the user is erased. This cannot be undone."`
}

func (c *userForgetCmd) Run(e *cmdline.Env) error {
	if !c.Yes {
		return cmdline.UsageErrorf("this cannot be undone; to confirm, run `cqrsflow user forget %s --yes`", c.User)
	}

	var r identity.Receipt
	if err := c.postAction(e, "forget", struct{}{}, &r); err != nil {
		return err
	}

	return c.Print(e, r, func(w io.Writer) {
		fmt.Fprintf(w, "user\t%s\nerased\t%s\n", r.User, r.ErasedAt.Format("2006-01-02T15:04:05.000Z"))
		if r.Again {
			fmt.Fprintln(w, "The user had already been erased.")
		}

		fmt.Fprintln(w, "\nData can remain in these places:")
		for _, remainder := range r.Remains {
			fmt.Fprintf(w, "  %s\t%s\n", remainder.Place, remainder.Description)
		}
	})
}
