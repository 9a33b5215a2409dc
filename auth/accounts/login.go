package accounts

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// loginFlags select the server of a login.
type loginFlags struct {
	Settings cmdline.Settings `embed:""`
}

func newLoginFlags() loginFlags {
	return loginFlags{Settings: cmdline.NewSettings("General", "Client")}
}

func (f *loginFlags) find(env *cmdline.Env, subcommandName string) (*cmdline.Login, error) {
	settings, err := f.Settings.Find(env, subcommandName, "server")
	if err != nil {
		return nil, err
	}

	return cmdline.LoginFor(env, settings.Client.Server)
}

type loginCmd struct {
	loginFlags
	Email string `arg:"" help:"Your e-mail address. The password and the code are read from standard input."`
}

func (c *loginCmd) Run(env *cmdline.Env) error {
	login, err := c.find(env, "login")
	if err != nil {
		return err
	}

	api := login.Anonymous()
	tokens, err := c.authenticate(env, api)
	if err != nil {
		return err
	}

	if err := login.Save(tokens); err != nil {
		return fmt.Errorf("save the login: %w", err)
	}

	fmt.Fprintf(env.Stdout, "Logged in as %s. The subcommands jobs, operations, consumer and projection act as this "+
		"user\nwhenever their server is %s (--server, CQRSFLOW_SERVER or a running dev).\n",
		c.Email, secret.RedactURL(api.Base))
	return nil
}

// authenticate asks for the password and, if the user has a second factor, for its code.
func (c *loginCmd) authenticate(env *cmdline.Env, api cmdline.Client) (cmdline.Tokens, error) {
	lines := textfile.NewScanner(env.Stdin)
	password, err := readSecret(env, lines, "password")
	if err != nil {
		return cmdline.Tokens{}, err
	}

	var issued struct {
		cmdline.Tokens
		Challenge string `json:"challenge"`
	}
	err = api.Post(env.Ctx, "/v1/auth/login", map[string]string{"email": c.Email, "password": password}, &issued)
	if err != nil || issued.Challenge == "" {
		return issued.Tokens, err
	}

	code, err := readSecret(env, lines, "code of the second factor")
	if err != nil {
		return cmdline.Tokens{}, err
	}

	err = api.Post(env.Ctx, "/v1/auth/mfa", map[string]string{"challenge": issued.Challenge, "code": code}, &issued)
	return issued.Tokens, err
}

// readSecret prompts on a terminal, without an echo. Otherwise, it returns the next of the lines.
func readSecret(env *cmdline.Env, lines *bufio.Scanner, name string) (string, error) {
	file, isFile := env.Stdin.(*os.File)
	if !isFile || !term.IsTerminal(int(file.Fd())) {
		if lines.Scan() {
			return lines.Text(), nil
		}
		if err := lines.Err(); err != nil {
			return "", fmt.Errorf("read the %s: %w", name, err)
		}

		return "", cmdline.UsageErrorf("standard input has no line with the %s", name)
	}

	// In raw mode, Ctrl-C ends the read. As a signal, it would leave the terminal without its echo.
	previous, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return "", err
	}

	prompt := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{file, terminal.Unwrap(env.Stderr)}, "")
	text, err := prompt.ReadPassword("Enter the " + name + ": ")
	if err := errors.Join(err, term.Restore(int(file.Fd()), previous)); err != nil {
		return "", fmt.Errorf("read the %s: %w", name, err)
	}

	return text, nil
}

type logoutCmd struct{ loginFlags }

func (c *logoutCmd) Run(env *cmdline.Env) error {
	login, err := c.find(env, "logout")
	if err != nil {
		return err
	}

	if !login.Exists() {
		fmt.Fprintln(env.Stdout, "You are not logged in to this server.")
		return nil
	}

	if err := login.End(env.Ctx); err != nil {
		return err
	}

	fmt.Fprintln(env.Stdout, "Logged out.")
	return nil
}
