// The role identity has checked who registers, logs in or manages users, and records the results: which users there are, and
// with which roles. It may send no other commands, and apart from it only admins and the command line may send this one.

@id("identity-users")
permit (
  principal == Service::"identity",
  action == Action::"cqrsflow.user.v1.RecordUser",
  resource
);
