// The files of small applications, before they use Rowbell. Those of the recipes have a table posts.

export const django = {
  'manage.py': `import os, sys
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
execute_from_command_line(sys.argv)
`,
  'settings.py': `import os
SECRET_KEY = "test"
INSTALLED_APPS = ["blog"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
`,
  'blog/__init__.py': '',
  'blog/models.py': `from django.db import models
class Post(models.Model):
    title = models.TextField()
    team_id = models.TextField()
    draft = models.TextField(null=True)
    class Meta:
        db_table = "posts"
`,
};

export const rails = {
  'Rakefile': `require_relative "config/application"
Rails.application.load_tasks
`,
  'config.ru': '',
  'bin/rails': `#!/usr/bin/ruby
require "pathname"
APP_PATH = File.expand_path("../config/application", __dir__)
require "rails/commands"
`,
  'config/application.rb': `require "logger"
require "rails"
require "active_record/railtie"
require "rails/test_unit/railtie"
module Blog
  class Application < Rails::Application
    config.load_defaults Rails::VERSION::STRING.to_f
    config.eager_load = false
    config.secret_key_base = "test"
    config.active_record.schema_format = :ruby
  end
end
`,
  'config/environment.rb': `require_relative "application"
Rails.application.initialize!
`,
  // DATABASE_URL would also replace the test database, unless that has a URL of its own.
  'config/database.yml': `development:
  url: <%= ENV["DATABASE_URL"] %>
production:
  url: <%= ENV["DATABASE_URL"] %>
test:
  url: <%= ENV["DATABASE_URL"] %>_test
`,
  'app/models/post.rb': `class Post < ActiveRecord::Base
end
`,
  'db/migrate/20260101000000_create_posts.rb': `class CreatePosts < ActiveRecord::Migration[6.1]
  def change
    create_table(:posts) { |t| t.text :title, :team_id, :draft }
  end
end
`,
  'test/test_helper.rb': `ENV["RAILS_ENV"] ||= "test"
require_relative "../config/environment"
require "rails/test_help"
`,
};

export const alembic = {
  'models.py': `from sqlalchemy import Column, Integer, Text
from sqlalchemy.orm import declarative_base
Base = declarative_base()
class Post(Base):
    __tablename__ = "posts"
    id = Column(Integer, primary_key=True)
    title = Column(Text)
    team_id = Column(Text)
    draft = Column(Text)
`,
};

export const drizzle = {
  'package.json': '{"type": "module"}\n',
  'schema.ts': `import { pgTable, serial, text } from 'drizzle-orm/pg-core';
export const posts = pgTable('posts', { id: serial().primaryKey(), title: text(), teamId: text('team_id'), draft: text() });
`,
};

export const knex = {
  'package.json': '{"type": "module"}\n',
  'knexfile.js': `export default { client: 'pg', connection: process.env.DATABASE_URL };
`,
  'migrations/0001_posts.js': `export const up = knex => knex.raw('create table posts (id serial primary key, title text, team_id text, draft text)');
export async function down() {}
`,
};

// The command calls Flyway's library with its defaults, as Spring Boot does. Flyway's own command brings the drivers of other vendors.
export const flyway = {
  'sql/V1__posts.sql': 'create table posts (id serial primary key, title text, team_id text, draft text);\n',
  '../bin/flyway': `#!/bin/sh
exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$ROWBELL_TEST_FLYWAY/*:." Main "$@"
`,
  'Main.java': `void main(String[] commands) {
  var env = System.getenv();
  var url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE");
  var flyway = org.flywaydb.core.Flyway.configure().dataSource(url, env.get("PGUSER"), env.get("PGPASSWORD"))
      .locations("filesystem:sql").cleanDisabled(false).load();
  for (var command : commands) {
    if (command.equals("clean")) flyway.clean();
    else flyway.migrate();
  }
}
`,
};

// What docs/start/customer-webhooks.md assumes.
export const shop = {
  'manage.py': django['manage.py'],
  'settings.py': `${django['settings.py']}
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions", "accounts", "shop"]
MIDDLEWARE = ["django.contrib.sessions.middleware.SessionMiddleware", "django.contrib.auth.middleware.AuthenticationMiddleware"]
AUTH_USER_MODEL, ROOT_URLCONF, DEBUG, PORTAL_URL = "accounts.User", "urls", True, os.environ.get("PORTAL_URL")
`,
  'urls.py': `from django.urls import path
from django.utils.module_loading import import_string
urlpatterns = [path("webhooks", lambda request: import_string("shop.views.webhooks")(request))]
`,
  'shop/__init__.py': '',
  'accounts/__init__.py': '',
  'accounts/models.py': `from django.contrib.auth.models import AbstractUser
from django.db import models
class Account(models.Model):
    pass
class User(AbstractUser):
    account = models.ForeignKey(Account, models.CASCADE)
`,
};

// What docs/start/live-pages.md assumes. The cookie `user` signs in a member of project 7.
export const tracker = {
  ...rails,
  'config/application.rb': rails['config/application.rb'].replace('rails/test_unit', 'action_controller'),
  'config.ru': 'require_relative "config/environment"\nrun Rails.application\n',
  'config/routes.rb': 'Rails.application.routes.draw { resources :issues; get "stream-access", to: "streams#access" }\n',
  'app/models/application_record.rb': 'class ApplicationRecord < ActiveRecord::Base; self.abstract_class = true; end\n',
  'app/models/comment.rb': 'class Comment < ApplicationRecord; end\n',
  'app/controllers/application_controller.rb': `class ApplicationController < ActionController::Base
  helper_method def current_user = cookies[:user] && Struct.new(:id, :project_ids).new(cookies[:user].to_i, [7])
end
`,
  'app/controllers/issues_controller.rb': `class IssuesController < ApplicationController
  def show = @issue = Issue.where(project_id: current_user.project_ids).find(params[:id]).increment!(:views)
end
`,
  'db/tables.sql': `create table issues (id bigserial primary key, project_id bigint, title text, views int default 0);
create table comments (id bigserial primary key, issue_id bigint references issues on delete cascade, body text);
insert into issues values (1, 7, 'First'); insert into comments values (1, 1, 'Hello')`,
};
