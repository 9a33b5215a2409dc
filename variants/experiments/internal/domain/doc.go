// Package domain is the aggregate of experiments on live traffic. The stream ID is the name of the experiment.
//
// Each command appends an event or is rejected with one of these codes:
//
//	DefineExperiment  ExperimentDefined   experiment_started, plan_invalid
//	StartExperiment   ExperimentStarted   experiment_started, plan_invalid
//	WidenExperiment   ExperimentWidened   experiment_not_running, coverage_not_raised
//	StopExperiment    ExperimentStopped   experiment_not_running
//	RecordOutcome     OutcomeRecorded     experiment_not_running, metric_unknown
//
// All of them except DefineExperiment can also be rejected with experiment_not_found. The internal command
// EndExperiment is never rejected. It appends ExperimentStopped if the planned end has been reached.
//
// DefineExperiment sets the plan, and replaces it before the start. While the experiment runs, only the coverage (the
// share of customers, streams or users that take part) can change, and it can only grow. An experiment runs only once,
// so a different plan needs a new experiment. RecordOutcome stores a value that a client has measured for a metric. It
// is also accepted after the experiment has stopped, because some values arrive late.
package domain
