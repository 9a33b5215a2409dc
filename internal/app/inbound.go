package app

// Inbound declares a consumer that turns the records of a foreign topic into commands. The core generates its policy,
// and the subcommand dead-letters accepts its name.
type Inbound struct {
	Name string
	// Commands are the types of the commands that it may send.
	Commands []string
}

// Service returns the name of the service as which the consumer sends its commands.
func (i Inbound) Service() string { return "inbound." + i.Name }

// Inbounds returns the consumers that the features have declared.
func (p *Program) Inbounds() (all []Inbound) {
	for _, feature := range p.Features {
		if feature.Inbounds != nil {
			all = append(all, feature.Inbounds(p)...)
		}
	}

	return all
}
