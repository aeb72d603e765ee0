-- What lets the cost follow the events, however many subscriptions there are.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- Values.

-- Conditions.

-- Answers.

-- Changes of subscriptions.

-- Reports.
