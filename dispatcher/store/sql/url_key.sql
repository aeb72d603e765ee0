-- An expression: the number by which an attempt names the URL of its webhook `s`. It is 0 for other kinds.
case s.kind when 'webhook' then hashtextextended(s.settings ->> 'url', 0) else 0 end
