// Roles and IDs count only within the caller's organisation. Its admins may do everything there, by a built-in policy.

// Only a transaction's own policy is checked, so a student needs no right to the course, the invoice or the other wallet.
@id("own-student-and-wallet")
permit (
  principal is User,
  action in [
    Action::"school.v1.RegisterStudent", Action::"school.v1.ChangeEmail", Action::"school.v1.Enrol", Action::"school.v1.Withdraw",
    Action::"school.v1.Transfer"
  ],
  resource
)
when { resource.owner == principal };

@id("read-own")
permit (principal is User, action in [Action::"students.read", Action::"students.history", Action::"invoices.read", Action::"wallets.read", Action::"wallets.history"], resource)
when { resource.owner == principal };

@id("read-courses")
permit (principal is User, action in [Action::"courses.read", Action::"roster.read"], resource)
unless { principal in Role::"teacher" };

// Teachers see only their own courses. They can add a colleague, or hand a course over.
@id("own-courses")
permit (
  principal in Role::"teacher",
  action in [
    Action::"courses.read", Action::"courses.history", Action::"roster.read",
    Action::"school.v1.AddTeacher", Action::"school.v1.RemoveTeacher"
  ],
  resource
)
when { resource.teachers.contains(principal) };

// The payment provider's webhook acts as this service.
@id("card-payments")
permit (principal == Service::"cards", action == Action::"school.v1.TopUp", resource);

// An exchange looks up its rate with the permissions of its sender.
@id("read-rates")
permit (principal is User, action == Action::"rates.read", resource);
