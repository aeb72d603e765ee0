# saas_deploy applies this at every deploy. Customers' webhooks are not here: customers add them in the portal.
tables:
  tasks:
    scope: tenant
    include: [title, done]
  comments:
    include: [task_id]   # its link to the task, which has the tenant
types:
  task.changed:
    description: A task or its comments have changed
    webhook: true
    from: tasks
    join: [comments.body]
  task.done:
    description: A task was finished
    webhook: true
    from: tasks
    becomes: {done: true}
    columns: [title]
  task.due:
    description: It is time to remind of a task
    schema: {type: object, required: [id], properties: {id: {type: string}}}   # for rowbell generate types
subscriptions:
  search:
    kind: index
    target: postgres
    types: tasks.*
    columns: [title]
    join: [comments.body]
  reminders:
    kind: worker
    types: task.due
    owner: saas_app
  outages:
    kind: worker
    types: rowbell.subscription.*
    condition: $.customer != null
    ordered: true   # a recovery must not overtake its outage
    owner: saas_app
