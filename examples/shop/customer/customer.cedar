// Customers see what they have bought.
@id("customer-reads-own")
permit (principal in Role::"customer", action == Action::"customers.read", resource)
when { resource.owner == principal };
