tables:
  repository: {scope: owner_id}
  issue: {}
  comment: {}
  issue_label: {}
  issue_assignees: {}
  label: {}
  milestone: {}
  user: {}
types:
  issue.created:
    webhook: true
    from: issue
    track: {where: not new.is_pull, settle: 2s}
    scope: repository(repo_id).owner_id
    columns: [is_closed]
    compute:
      number: new.index
      title: new.name
      body: new.content
      labels: array(select name from label join issue_label on label_id = label.id where issue_id = new.id order by name)
    join:
      - labels=issue_label[issue_id].label(label_id).name
      - assignees=issue_assignees[issue_id].user(assignee_id).name
      - milestone(milestone_id).name
      - repository(repo_id).name
    operations: [create]
  issue.updated: {webhook: true, of: issue.created, operations: [update]}
  issue.deleted: {webhook: true, of: issue.created, operations: [delete]}
  issue.closed: {webhook: true, of: issue.created, condition: '$.changed[*] == "is_closed" && $.new.is_closed == true'}
  # The other rows of this table are an issue's history, such as "added a label".
  comment.created:
    webhook: true
    from: comment
    track: {where: new.type = 0, settle: 2s}
    scope: issue(issue_id).repository(repo_id).owner_id
    columns: [issue_id, content]
    join: [user(poster_id).name]
    operations: [create]
  comment.updated: {webhook: true, of: comment.created, operations: [update]}
  comment.deleted: {webhook: true, of: comment.created, operations: [delete]}
