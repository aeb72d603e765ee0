// Runs only with `dev/test --suite package`: it needs root, the network and several minutes.
import { test } from 'node:test';
import { passes } from './script.mjs';

test('release: the Kubernetes manifests match their schemas', () => passes('kubernetes.sh'));
