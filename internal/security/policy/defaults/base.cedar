// These policies apply to all aggregates. What no policy permits is denied.

@id("admin")
permit (principal in Role::"admin", action, resource);

// Reads everything but users' names and addresses, including the history, and changes nothing.
@id("auditor")
permit (principal in Role::"auditor", action in Action::"queries", resource)
unless { resource == ReadModel::"users" };

// Only admins and services may date a command to another time than now.
@id("backdating")
forbid (principal, action in Action::"commands", resource)
when { context.backdated }
unless { principal in Role::"admin" || principal is Service };

// A program that runs cqrsflow inside it, for the commands that it sends itself.
@id("program")
permit (principal == Service::"app", action, resource);

// The command line. Anyone who has its key operates the system.
@id("command-line")
permit (principal == Service::"cli", action, resource);
