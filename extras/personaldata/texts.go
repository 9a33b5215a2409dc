package personaldata

// textRemainders are the places with free text of the application, which can quote personal data. The history removes
// the texts of a stream when it stores the stream's erasure, so these are the texts that it does not reach.
var textRemainders = []Remainder{
	{
		Place: "rejections",
		Description: "The messages of rejected commands can quote the data. They stay in the history for " +
			"history.rejection_retention if this receipt does not list their stream, or if they are later than its " +
			"last erasure. Projections with Outcomes can have copies of all messages.",
	},
	{
		Place: "job-errors",
		Description: "The errors of jobs can quote the data. In streams that this receipt does not list, finished " +
			"jobs keep them for 7 days, and dropped jobs without a limit. The dropped jobs of read models keep them " +
			"until a rebuild. Your logs can contain all errors and rejections.",
	},
}
