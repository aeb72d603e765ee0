tables:
  projects: {scope: identifier, include: [name], net: true}
  issues: {include: [project_id, subject, done_ratio], net: true}
  journals: {include: [journalized_id, journalized_type]}
  public.*: {}
types:
  issue.changed:
    webhook: true
    from: issues
    scope: projects(project_id).identifier
    columns: [subject]
    join: ['journals[journalized_id:journalized_type=Issue].notes']
  issue.done:
    webhook: true
    from: issues
    scope: projects(project_id).identifier
    condition: $.new.done_ratio == 100 && !($.old.done_ratio == 100)
    columns: [subject]
  # The stored members of GET /issues/ID.json?include=journals. Redmine's public id of a project is its identifier.
  api.issue:
    from: issues
    scope: projects(project_id).identifier
    operations: [update]
    columns: [id, subject, description, start_date, due_date, done_ratio, is_private, estimated_hours]
    compute:
      project: select jsonb_build_object('id', id, 'name', name) from projects where id = new.project_id
      project_identifier: select identifier from projects where id = new.project_id
      tracker: select jsonb_build_object('id', id, 'name', name) from trackers where id = new.tracker_id
      status: select jsonb_build_object('id', id, 'name', name, 'is_closed', is_closed) from issue_statuses where id = new.status_id
      priority: select jsonb_build_object('id', id, 'name', name) from enumerations where id = new.priority_id
      author: select jsonb_build_object('id', id, 'name', firstname || ' ' || lastname) from users where id = new.author_id
      created_on: to_char(new.created_on, 'YYYY-MM-DD"T"HH24:MI:SS"Z"')
      updated_on: to_char(new.updated_on, 'YYYY-MM-DD"T"HH24:MI:SS"Z"')
      closed_on: to_char(new.closed_on, 'YYYY-MM-DD"T"HH24:MI:SS"Z"')
      journals: |
        select jsonb_agg(jsonb_build_object(
                 'id', j.id, 'notes', j.notes, 'private_notes', j.private_notes,
                 'user', jsonb_build_object('id', u.id, 'name', u.firstname || ' ' || u.lastname),
                 'created_on', to_char(j.created_on, 'YYYY-MM-DD"T"HH24:MI:SS"Z"'),
                 'details', array(
                   select jsonb_build_object('property', property, 'name', prop_key, 'old_value', old_value, 'new_value', value)
                     from journal_details d where d.journal_id = j.id order by d.id)) order by j.created_on, j.id)
          from journals j join users u on u.id = j.user_id
         where j.journalized_type = 'Issue' and j.journalized_id = new.id
