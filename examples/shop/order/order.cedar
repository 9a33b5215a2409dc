// Who may do what with orders.

@id("clerk-orders")
permit (principal in Role::"clerk", action in Action::"order.commands", resource);

@id("clerk-reads-orders")
permit (principal in Role::"clerk", action == Action::"orders.read", resource);

// An order belongs to the user whose ID is its customer. Customers place orders only for themselves. An order that exists
// must be theirs, because the refusal to place it again shows its state.
@id("customer-places-order")
permit (principal in Role::"customer", action == Action::"order.v1.PlaceOrder", resource)
when { context has owner && context.owner == principal }
unless { resource has owner && resource.owner != principal };

// Only the shop marks orders as shipped and delivered.
@id("customer-own-orders")
permit (
  principal in Role::"customer",
  action in
    [Action::"order.v1.AddLine",
     Action::"order.v1.RemoveLine",
     Action::"order.v1.PayOrder",
     Action::"order.v1.CancelOrder",
     Action::"order.v1.AnnotateOrder"],
  resource
)
when { resource.owner == principal }
unless { context has owner && context.owner != principal };

@id("customer-reads-own-orders")
permit (principal in Role::"customer", action == Action::"orders.read", resource)
when { resource.owner == principal };
