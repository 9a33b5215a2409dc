package reads

// Permitted lists what the policies let a caller do with at least some streams or rows. Clients use it to decide what
// to offer. Each request is still checked.
type Permitted struct {
	Commands map[string][]string `json:"commands" doc:"The names of commands, by aggregate type."`
	Lists    []string            `json:"lists" nullable:"false" doc:"The aggregate types whose list the caller may read."`
	Queries  []string            `json:"queries" nullable:"false" doc:"The paths of tables and custom queries."`
}
