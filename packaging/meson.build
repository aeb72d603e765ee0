# What `meson install` adds to the programs.
config_directory = get_option('prefix') / get_option('sysconfdir') / 'rowbell'
data_directory = get_option('datadir')
man_directory = get_option('mandir') / 'man1'
unit_directory = 'lib/systemd/system'

unit_values = {
  'BIN': get_option('prefix') / get_option('bindir'),
  'CONFIG': config_directory,
  'HARDENING': import('fs').read('systemd/hardening.conf').strip(),
}
foreach unit : ['console', 'release', 'serve']
  configure_file(input: 'systemd' / unit + '.service.in', output: 'rowbell-' + unit + '.service', configuration: unit_values,
    install_dir: unit_directory)
endforeach
inner_values = {'USER': 'rowbell', 'SHARED_FILE': 'EnvironmentFile=-' + config_directory / 'rowbell.env'}
# The portal faces the internet. As another user, it cannot read the environment of a dispatcher.
portal_values = {'USER': 'rowbell-portal', 'SHARED_FILE': '# rowbell.env is left out, because it may hold the sealing key.'}
foreach process : ['relay', 'dispatcher', 'gateway', 'portal']
  configure_file(input: 'systemd/process.service.in', output: 'rowbell-' + process + '@.service',
    configuration: unit_values + {'PROCESS': process} + (process == 'portal' ? portal_values : inner_values),
    install_dir: unit_directory)
endforeach
install_data('systemd/rowbell.target', install_dir: unit_directory)
install_data('systemd/sysusers.conf', rename: 'rowbell.conf', install_dir: 'lib/sysusers.d')
install_data('../migrations/roles.sql', install_dir: data_directory / 'rowbell')
install_data('../CHANGELOG.md', install_dir: data_directory / 'doc/rowbell')
install_data('helm/monitoring/alerts.yml', 'helm/monitoring/dashboard.json',
  install_dir: data_directory / 'rowbell/monitoring')
# systemd reads the environment files as root, so no other user needs access to them.
install_emptydir(config_directory, install_mode: 'rwx------')

# Only the Docker image has this program.
executable('docker-env', 'docker/docker_env.c', include_directories: root, c_args: strict, dependencies: common)

if meson.can_run_host_binaries()
  foreach program : [cli_program, relay_program, dispatcher_program, gateway_program, portal_program]
    name = program.name()
    custom_target(name + '-manual',
      input: 'manual.py', output: [name + '.1', name + '.bash', '_' + name, name + '.fish'],
      command: [find_program('python3'), '@INPUT@', program, '@OUTPUT@'],
      install: true,
      install_dir: [man_directory, data_directory / 'bash-completion/completions', data_directory / get_option('zsh_completions'),
                    data_directory / 'fish/vendor_completions.d'])
  endforeach
endif
