// dev/firewall undoes what a Docker engine does to the firewall. Each test runs in a network namespace of its own.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const firewall = new URL('../../dev/firewall', import.meta.url).pathname;
const isolated = script => spawnSync('unshare', ['--net', 'bash', '-ec', script, firewall], { encoding: 'utf8' });

const engine = `
  echo 1 >/proc/sys/net/ipv4/ip_forward
  for tool in iptables ip6tables; do
    $tool -w -P FORWARD DROP
    $tool -w -N DOCKER
    $tool -w -A FORWARD -j DOCKER
  done
  iptables -w -t nat -N DOCKER
  iptables -w -t nat -A PREROUTING -j DOCKER`;
const show = 'cat /proc/sys/net/ipv4/ip_forward; iptables -w -S; iptables -w -t nat -S; ip6tables -w -S';
const skip = isolated(engine).status !== 0 && 'needs root, network namespaces and iptables';

for (const [name, rules] of Object.entries({
  'no rules': '',
  'rules in one table': 'iptables -w -P INPUT DROP; iptables -w -N OWN; iptables -w -A INPUT -s 192.0.2.1 -j OWN',
})) {
  test(`dev/firewall restores a firewall with ${name}`, { skip }, () => {
    const before = `echo 0 >/proc/sys/net/ipv4/ip_forward; ${rules}`;
    const after = isolated(`${before}
      saved=$(mktemp -d)
      "$0" save "$saved"
      ${engine}
      "$0" restore "$saved"
      rmdir "$saved"
      ${show}`);
    assert.equal(after.status, 0, after.stderr);
    assert.equal(after.stdout, isolated(`${before}\n${show}`).stdout);
  });
}
