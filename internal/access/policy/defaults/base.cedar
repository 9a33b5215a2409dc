// These policies apply to all aggregates. A request is denied unless a policy permits it.

@id("admin")
permit (principal in Role::"admin", action, resource);

// An auditor can read everything, including the history, except users' names and addresses, and can change nothing.
@id("auditor")
permit (principal in Role::"auditor", action in Action::"queries", resource)
unless { resource == ReadModel::"users" };

// A command is "backdated" if its sender sets the effective time of its events, whether in the past or in the future.
// Only admins and services may send such a command, even if another policy permits it.
@id("backdating")
forbid (principal, action in Action::"commands", resource)
when { context.backdated }
unless { principal in Role::"admin" || principal is Service };

// An application that embeds cqrsflow uses this principal for the commands that it sends itself.
@id("program")
permit (principal == Service::"app", action, resource);

// The command line uses this principal. Anyone who has its key is an operator of the system.
@id("command-line")
permit (principal == Service::"cli", action, resource);
