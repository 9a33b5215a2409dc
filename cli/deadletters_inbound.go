package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/contract"
)

// selectsRecord reports whether the arguments select the numbered copy of a foreign record instead of a stream. The
// form of the selector counts, too, because only the server knows the inbounds that were removed from the program.
func selectsRecord(env *subcommand.Env, consumer, selector string) bool {
	_, err := recordRequest(consumer, selector)
	return err == nil || hasKind(env, consumer, contract.Inbound)
}

func hasKind(env *subcommand.Env, consumer string, kind contract.Kind) bool {
	return slices.ContainsFunc(env.Program.Descriptions(), func(d contract.Description) bool {
		return d.Kind == kind && d.Name == consumer
	})
}

// recordRequest returns the request for the record with a number.
func recordRequest(consumer, selector string) (consumeradmin.DeadLetterRequest, error) {
	id, err := strconv.ParseInt(selector, 10, 64)
	if err != nil || id < 1 {
		return consumeradmin.DeadLetterRequest{}, subcommand.UsageError{Err: fmt.Errorf(
			"%q is not the number of a record; `dead-letters list %s` shows the numbers", selector, consumer)}
	}

	return consumeradmin.DeadLetterRequest{Consumer: consumer, Record: id}, nil
}

// showRecord prints the copy of a record of an inbound topic.
func (c *deadLettersShowCmd) showRecord(env *subcommand.Env) error {
	request, err := recordRequest(c.Consumer, c.Stream)
	if err != nil {
		return err
	}

	api, err := c.Ops(env, "dead-letters show")
	if err != nil {
		return err
	}

	var record consumeradmin.RecordCopy
	if err := api.Post(env.Ctx, "/dead-letters/record", request, &record); err != nil {
		return err
	}

	return c.PrintData(env, record, func(w io.Writer) {
		state := "dead-lettered"
		if record.Waiting {
			state = "waiting"
		}

		timestamp := time.UnixMilli(record.Timestamp).UTC().Format(time.RFC3339Nano)
		fmt.Fprintf(w, "record %d\t%s/%d@%d, %s\n", record.ID, record.Topic, record.Partition, record.Offset, timestamp)
		fmt.Fprintf(w, "  %s\t%s, %s: %s\n",
			state, record.Since.Format(deadLetterTimeLayout), countOf(record.Attempts, "attempt"), record.Reason)
		fmt.Fprintf(w, "  key\t%s\n", quoteBytes(record.KeyBytes))
		for _, header := range record.Headers {
			fmt.Fprintf(w, "  header\t%q: %s\n", header.Key, quoteBytes(header.Value))
		}

		fmt.Fprintf(w, "  value\t%s\n", quoteBytes(record.Value))
	})
}

// quoteBytes formats foreign data so that it cannot control the terminal.
func quoteBytes(data []byte) string {
	if data == nil {
		return "null"
	}

	quoted := strconv.Quote(string(data))
	isPrintable := !slices.ContainsFunc([]rune(string(data)), func(r rune) bool { return !strconv.IsPrint(r) })
	if isPrintable && strconv.CanBackquote(string(data)) {
		return "`" + string(data) + "`" // JSON is easier to read without escapes
	}

	return quoted
}
