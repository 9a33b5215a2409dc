name: Something is missing
description: You want to do something that cqrsflow does not support.
labels: [idea]
body:
  - type: textarea
    id: goal
    attributes:
      label: What do you want to achieve?
      description: The goal, rather than a solution. docs/reference/limits.md says what is left out on purpose.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: How do you do it today?
