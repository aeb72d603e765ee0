-- An application that serves a webhook page of its own, without the portal. $1 is the customer.
create table webhook_endpoints (
  name     text primary key default gen_random_uuid(),
  customer text not null,
  url      text not null
);
select rowbell.declare_type('endpoint.test', 'A customer asked for a test', webhook => true);

-- $2: the URL. Show the secret once.
prepare add_endpoint (text, text) as
  with e as (insert into webhook_endpoints (customer, url) values ($1, $2) returning *)
  select e.name, w.secret from e, rowbell.add_webhook(e.name, e.url, '{posts.*,endpoint.test}', e.customer) w;

prepare deliveries (text, text) as
  select a.seq, a.started_at, a.class, a.status, a.code
    from webhook_endpoints e, rowbell.attempt_log(e.name, most => 50) a
   where e.customer = $1 and e.name = $2;

-- $3: a seq. The result is NULL if that event never went to this endpoint.
prepare retry (text, text, bigint) as
  select rowbell.retry_job(e.name, $3) from webhook_endpoints e where e.customer = $1 and e.name = $2;

prepare send_test (text, text) as
  select rowbell.record('endpoint.test', e.name, '{}', e.customer)
    from webhook_endpoints e where e.customer = $1 and e.name = $2;

prepare rotate_secret (text, text) as
  select rowbell.rotate_secret(e.name) from webhook_endpoints e where e.customer = $1 and e.name = $2;
