// Command init is `cqrsflow init` without the rest of that program:
//
//	go run ./cmd/cqrsflow/init ../helpdesk
//
// It compiles only packages that the new module needs anyway, which shortens the first build.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow/internal/scaffold"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

func main() {
	args := append([]string{"init"}, os.Args[1:]...)
	if len(args) > 1 && args[1] == "help" { // not the name of a module
		args[1] = "--help"
	}

	onlyInit := cmdline.Tool{Name: "cqrsflow", Grammar: func(*program.Program) (any, []kong.Option) {
		command := scaffold.Command()
		option := kong.DynamicCommand(command.Name, command.Help, command.Group, command.Grammar)
		return &struct{}{}, []kong.Option{option}
	}}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := onlyInit.Run(ctx, &cmdline.Env{Args: args, Stdout: os.Stdout, Stderr: os.Stderr})
	stop()
	os.Exit(code)
}
