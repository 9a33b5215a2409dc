package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type jobsShowCmd struct {
	cmdline.OpsFlags
	ID jobs.ID `arg:"" help:"The ID of the job, as 'jobs list' or 'jobs finished' shows it."`
}

// shownJob is the output of `jobs show`.
type shownJob struct {
	jobs.Details
	jobContent
}

func (c *jobsShowCmd) Run(env *cmdline.Env) error {
	if _, err := jobs.ParseID(string(c.ID)); err != nil {
		return cmdline.UsageError{Err: err}
	}

	api, err := c.Pipeline(env, "jobs show")
	if err != nil {
		return err
	}

	var shown shownJob
	if shown.Details, err = operatorapi.GetJob.Call(env.Ctx, api, c.ID); err != nil {
		return err
	}

	if shown.Job != nil && shown.Job.Source != jobs.SourceRecords {
		// The job and its error are also useful without the content.
		if shown.jobContent, err = readJobContent(env, api, *shown.Job); err != nil {
			shown.Content = &recordContent{Problem: "not shown: " + err.Error()}
		}
	}

	return c.PrintData(env, shown, func(w io.Writer) {
		printRow(w, "job", c.ID)
		shown.print(w)
	})
}

func readJobContent(env *cmdline.Env, api cmdline.Pipeline, job jobs.Job) (jobContent, error) {
	settings := api.Settings
	if err := settings.RequireKeys("it", "kafka.brokers"); err != nil {
		return jobContent{}, fmt.Errorf("%w; `stream show %s` shows the events", err, job.StreamName())
	}

	opts, err := settings.Kafka.Options()
	if err != nil {
		return jobContent{}, err
	}

	cipher, release := env.Program.OpenCipherIfConfigured(settings)
	defer release()

	reader := jobReader{program: env.Program, kafka: opts, prefix: settings.General.Prefix, cipher: cipher}
	return reader.read(env.Ctx, job)
}

func (s shownJob) print(w io.Writer) {
	switch {
	case s.Job != nil:
		printJobFields(w, *s.Job)
	case len(s.Finished) > 0:
		printRow(w, "state", "finished")
		printRow(w, "subject", s.Finished[0].StreamName()+" "+s.Finished[0].Type)
		printRow(w, "input", s.Finished[0].Input)
	default:
		printRow(w, "state", "not listed: it is done, has not been read, or was lost")
	}

	for _, finished := range s.Finished {
		printRow(w, "finished", describeFinished(finished))
	}

	for _, action := range s.Operations {
		printRow(w, "operation", describeAction(action))
	}

	if s.Content != nil {
		printRow(w, "content", s.Content.heading())
		fmt.Fprintf(w, "body\t%s\n", s.Content.bodyText())
	}
	if s.Event != nil {
		printRow(w, "caused by", s.Job.Cause.String()+" "+s.Event.heading())
		fmt.Fprintf(w, "its body\t%s\n", s.Event.bodyText())
	}
	if s.Record != nil {
		printRecordCopy(w, *s.Record)
	}
}

func printJobFields(w io.Writer, job jobs.Job) {
	printRow(w, "state", describeJobState(job))
	printRow(w, "since", job.Since)
	printRow(w, "subject", describeSubject(job)+" "+job.Type)
	printRow(w, "input", job.Input)
	if job.Key != "" && job.Source != jobs.SourceRecords {
		printRow(w, "retry key", job.Key)
	}

	printRow(w, "failures", fmt.Sprint(job.Attempts, " (a running or interrupted call is not counted)"))
	if job.DueAt != nil {
		printRow(w, "next attempt", *job.DueAt)
	}

	printRow(w, "error", job.Error)
}

func printRecordCopy(w io.Writer, copied jobs.Record) {
	printRow(w, "topic", copied.Topic)
	printRow(w, "timestamp", time.UnixMilli(copied.Timestamp).UTC().Format(time.RFC3339Nano))
	fmt.Fprintf(w, "key\t%s\n", quoteBytes(copied.Key))
	for _, header := range copied.Headers {
		fmt.Fprintf(w, "header\t%q: %s\n", header.Key, quoteBytes(header.Value))
	}

	fmt.Fprintf(w, "value\t%s\n", quoteBytes(copied.Value))
}
