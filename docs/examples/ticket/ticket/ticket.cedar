// Users open tickets for themselves. One that exists must be theirs, because the rejection shows its state.
@id("users-open-own-tickets")
permit (principal is User, action == Action::"ticket.v1.Open", resource)
when { context has owner && context.owner == principal }
unless { resource has owner && resource.owner != principal };

@id("owners-close-tickets")
permit (principal is User, action == Action::"ticket.v1.Close", resource)
when { resource.owner == principal };

@id("owners-read-tickets")
permit (principal is User, action in [Action::"tickets.read", Action::"tickets.history"], resource)
when { resource.owner == principal };
