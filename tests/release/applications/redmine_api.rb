# Loads Redmine's default data, and hands requests to its REST API as its administrator (openApi in site.mjs).
require './config/environment'

Redmine::DefaultData::Loader.load('en')
Setting.rest_api_enabled = '1'
Setting.notified_events = []
administrator = User.find_by!(login: 'admin')
administrator.update!(must_change_passwd: false)
headers = { 'CONTENT_TYPE' => 'application/json', 'HTTP_X_REDMINE_API_KEY' => administrator.api_key }

responses = IO.new(3, 'w')
responses.sync = true
$stdin.each_line do |line|
  method, path, body = JSON.parse(line)
  url = "/#{path}".sub(/(?=\?)|$/, '.json')
  response = Rack::MockRequest.new(Rails.application).request(method, url, headers.merge(input: body))
  responses.puts JSON.generate([response.status, response.body])
end
