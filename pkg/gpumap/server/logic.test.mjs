import assert from 'node:assert/strict';
import {createHash} from 'node:crypto';
import {readFileSync} from 'node:fs';
import test from 'node:test';
import * as logic from './web/logic.mjs';
import * as room from './web/room.mjs';

const hold = {namespace: 'team', claim: 'c', pods: [{name: 'serve-1', workload: 'Deployment/serve'}]};
const nodes = [
  {name: 'n10', zone: 'a', gpus: [{uuid: 'A', product: 'L4', state: 'full', used: 1, holds: [hold]}]},
  {name: 'n9', zone: 'a', gpus: [{uuid: 'B', product: 'H100', state: 'free'}, {state: 'full', fragmented: 0.125}]},
  {name: 'n2', zone: 'b', gpus: []},
];
const map = logic.applyChange(null, {nodes, usage: {A: {idle: true}, B: {idle: true}}, staleSince: 'then'});

test('a view survives its URL, which has only what differs', () => {
  const view = logic.parseView('?q=a+%26+b&group=zone&unknown=1');
  assert.equal(view.q, 'a & b');
  assert.equal(view.panel, 'totals');
  assert.equal(logic.formatView(view), '?q=a+%26+b&group=zone');
});

test('a token may come in the printed address', () => {
  for (const [text, want] of Object.entries({' abc ': 'abc', 'http://127.0.0.1:8080/#token=abc\n': 'abc', 'a.b-c_d=': 'a.b-c_d=', ' ': ''})) {
    assert.equal(logic.tokenOf(text), want, text);
  }
});

test('a search finds a pending pod by a part of its name, or by all of it', () => {
  for (const [search, want] of Object.entries({'q=tra': true, 'q="train"': true, 'q="vision/train"': true, 'q="tra"': false, 'q=train&namespace=speech': false})) {
    assert.equal(room.passesFilters(logic.parseView(search), {namespace: 'vision', name: 'train'}), want, search);
  }
});

test('filters and groups', () => {
  for (const [search, want] of Object.entries({
    '': 'n2,n9 n10', 'group=zone': 'n9,n10|n2', 'namespace=team': 'n10', 'product=H100': 'n9', 'state=idle': 'n10', 'state=fragmented': 'n9',
    'state=broken': 'n2', 'q=DEPLOYMENT/serve l4': 'n10', 'q=serve h100': '', 'state=free&namespace=team': '',
  })) {
    const groups = logic.arrange(logic.parseView(search), map, 2);
    assert.equal(groups.map(group => group.pages.map(page => page.map(node => node.name)).join(' ')).join('|'), want, search);
  }
});

test('a change replaces and removes nodes, keeps what it lacks, and ends staleness', () => {
  const next = logic.applyChange(map, {nodes: [{name: 'n9', zone: 'c'}], removed: ['n2']});
  assert.deepEqual([...next.nodes.values()].map(node => node.zone), ['a', 'c']);
  assert.equal(next.usage, map.usage);
  assert.equal(next.staleSince, undefined);
  assert.equal(map.nodes.size, 3);
});

test('events are read wherever the stream is cut', () => {
  const stream = 'event: map\ndata: {"a":1}\n\nevent: change\ndata: [2]\n\n';
  for (let cut = 0; cut <= stream.length; cut++) {
    const events = [];
    [stream.slice(0, cut), stream.slice(cut)].forEach(logic.eventReader((...event) => events.push(event)));
    assert.deepEqual(events, [['map', {a: 1}], ['change', [2]]]);
  }
});

test('layout', () => {
  assert.equal(logic.place({start: 0.5, size: 0.125}), 'left:50%;width:12.5%');
  const boxes = [{x: 0, y: 0}, {x: 90, y: 0}, {x: 0, y: 70}, {x: 90, y: 140}];
  assert.deepEqual(['ArrowLeft', 'ArrowRight', 'ArrowUp', 'ArrowDown'].map(key => logic.neighbour(boxes, 1, key)), [0, 2, -1, 2]);
});

test('seven namespaces differ in colour, and keep it while others come and go', () => {
  const withNamespaces = (map, names, pending) => logic.applyChange(map, {nodes: [], totals: {namespaces: [...names].map(name => ({name}))}, ...pending});
  const hues = (map, names) => [...names].map(name => logic.lookOf(name, map).match(/hue(\d)/)[1]).join('');
  const first = withNamespaces(null, 'voha', {pending: [{namespace: 'p'}]});
  assert.equal(hues(first, 'ahovp'), '01234');
  const second = withNamespaces(first, 'Aabcov');
  assert.equal(hues(second, 'aAovpbc'), '0123456');
  assert.equal(logic.lookOf(undefined, withNamespaces(null, [undefined])), 'look hidden');
});

test('a partly used GPU says how much is free, and never more', () => {
  const gpu = {free: 0.5, memoryBytes: 81559 * 2 ** 20};
  assert.deepEqual([gpu, {...gpu, free: 0.25}, {...gpu, free: 0.1}].map(logic.freeWords), ['39.8 GiB free', '19.9 GiB free', '7.9 GiB free']);
  assert.deepEqual([{...gpu, holds: [{replicas: '2 of 4'}]}, {free: 0.5}].map(logic.freeWords), ['50% free', '50% free']);
});

test('every stage that is not Ready has words', () => {
  const [, stages] = String(readFileSync(new URL('../../../api/fleet/v1alpha1/gpunode.go', import.meta.url))).match(/Enum=(.*);Ready/);
  assert.deepEqual(Object.keys(logic.stageWords), stages.split(';'));
});

test('words', () => {
  assert.deepEqual([5e3, 119e3, 120e3, 3 * 86400e3].map(now => logic.age(0, now)), ['5 s', '119 s', '2 min', '3 d']);
  assert.deepEqual(logic.keysOf(hold), ['team/Deployment/serve', 'team/Pod/serve-1', 'team/ResourceClaim/c']);
  assert.equal(logic.holdWords({kind: 'share', memory: '2Gi', profile: '1g.10gb'}), 'share of 2Gi in a 1g.10gb');
  assert.equal(logic.holdWords({kind: 'share', memory: '2Gi', compute: '60%'}), 'share of 2Gi, 60% compute');
  assert.equal(logic.holdWords({kind: 'share', replicas: '1 of 4'}), '1 of 4 replicas');
  assert.equal(logic.holdWords({kind: 'share', replicas: '1 of 4', memory: '10Gi'}), '1 of 4 replicas with 10Gi');
  const planned = [{kind: 'L4'}, ...[{memory: '2Gi'}, {memory: '0'}, {shares: '1'}].map(consumedCapacity => ({kind: 'L4', share: true, consumedCapacity}))];
  assert.deepEqual(planned.map(logic.plannedWords), ['L4', '2Gi of L4', 'replica of L4', 'replica of L4']);
  assert.equal(logic.holderName({}), 'in use');
});

test('the libraries are as they were fetched', () => {
  const read = name => readFileSync(new URL('web/third_party/' + name, import.meta.url));
  for (const [sum, name] of String(read('SHA256SUMS')).trim().split('\n').map(line => line.split(/ +/))) {
    assert.equal(createHash('sha256').update(read(name)).digest('hex'), sum, name);
  }
});

test('the free filter finds a GPU that is only partly taken', () => {
  const found = free => logic.matches({state: 'free'}, {}, {state: 'shared', free}, {});
  assert.deepEqual([found(0.5), found(0)], [true, false]);
  assert.deepEqual(['free', 'partial'].map(state => logic.matches({state: 'unused'}, {}, {state, free: 0.5}, {})), [true, false]);
});

const waiting = (name, like = name, namespace = 'a') => ({namespace, name, uid: name, why: {pod: like}});
const pending = [waiting('x'), waiting('r1'), waiting('r2', 'r1'), waiting('r3', 'r1', 'b'), {namespace: 'a', name: 'new', uid: 'new'}];

test('replicas share a card, and the selected pod is always shown', () => {
  for (const [search, want] of Object.entries({
    '': 'x r1+r2 r3 new', 'pod=a/r2': 'x r2+r1 r3 new', 'q=r2': 'r2', 'namespace=b&pod=a/x': 'x r3', 'pod=a/new': 'new x r1+r2 r3', 'pod=a/gone': 'x r1+r2 r3 new',
  })) {
    const cards = room.cardsOf(logic.parseView(search), pending, 3);
    assert.equal(cards.map(({pod, replicas}) => [pod, ...replicas].map(pod => pod.name).join('+')).join(' '), want, search);
  }
});

test('room is searched for the selected pod, and in a small cluster for the first ones', () => {
  const names = (search, size) => room.wanted(logic.parseView(search), {pending, nodes: {size}}).map(pod => pod.name).join(' ');
  assert.equal(names('', 2), '');
  assert.equal(names('pod=a/r2', 2), 'r2');
  assert.equal(names('panel=pending&pod=a/r2', 100), 'r2 x r3 new');
  assert.equal(names('panel=pending&pod=a/r2', 101), 'r2');
  assert.equal(names('panel=pending', 101), '');
});

test('a search is repeated only after a change, and after four times as long as it took', () => {
  const searches = new Map([['x', {changed: 'then', asked: 0, answered: 5000}]]);
  const next = (count, changed, now) => room.nextSearch(pending.slice(0, count), searches, {changed}, now)?.name;
  assert.deepEqual([next(1, 'then', 1e9), next(1, 'now', 24999), next(1, 'now', 25000), next(2, 'now', 1e9)], [undefined, undefined, 'x', 'r1']);
});

test('a way is marked only while the map has its holds', () => {
  const share = {...hold, kind: 'share', start: 0.25, size: 0.25};
  const mapWith = (...holds) => logic.applyChange(null, {nodes: [{name: 'n', gpus: [{name: 'g', holds}]}, {name: 'to', gpus: []}]});
  const evict = {kind: 'evict', node: 'n', pods: [{namespace: 'team', name: 'serve-1'}], freed: {'n/g': [share]}};
  const move = {...evict, kind: 'move', pods: [{...evict.pods[0], to: 'to'}, {to: 'gone'}]};
  const marked = (way, map) => room.wayOf({way}, {ways: [move, evict]}, map)?.kind;
  assert.deepEqual(['', 'evict', 'unknown'].map(way => marked(way, mapWith({...share, start: 0}, share))), ['move', 'evict', 'move']);
  for (const changed of [mapWith(), mapWith({...share, claim: 'other'}), mapWith({...share, start: 0}), map]) assert.equal(marked('', changed), undefined);
  assert.deepEqual(room.nodesOf(move, mapWith()).map(node => node.name), ['n', 'to']);
  assert.deepEqual([room.fateOf(evict, share), room.fateOf(move, share), room.fateOf(move, {})], ['would be evicted', 'would move to to', 'would move to gone']);
  assert.equal(room.wayWords(move), 'on n, by moving 2 pods');
});

test('words for pending pods', () => {
  assert.deepEqual([{}, {pods: pending.slice(0, 1)}, {pods: pending}].map(room.reservedWords), ['reserved for a pending pod', 'reserved for a/x', 'reserved for a/x and 4 more']);
  assert.deepEqual(['run `a b`.', 'a ` b'].map(room.pieces), [['run ', 'a b', '.'], ['a ` b']]);
  assert.equal(logic.applyChange({reasonsFrom: 'then'}, {nodes: []}).reasonsFrom, undefined);
});
test('a name in quotes finds a pod, a claim, a workload or a namespace, and no longer name', () => {
  const gpu = {holds: [{namespace: 'vision', claim: 'held', pods: [{name: 'train', workload: 'Job/sweep'}]}]};
  const found = name => logic.matches({q: logic.exactly(name)}, {}, gpu, {});
  assert.deepEqual(['train', 'held', 'sweep', 'vision', 'tra'].map(found), [true, true, true, true, false]);
});
test('only the idle holder of a GPU is idle', () => {
  const hold = {namespace: 'a', claim: 'c', request: 'r'}, usage = {g: {idleHolds: [{uuid: 'g', ...hold}]}};
  assert.deepEqual([hold, {...hold, claim: 'd'}, {}].map(one => logic.isIdle(one, {uuid: 'g'}, usage)), [true, false, false]);
});

test('a quoted search finds the pending pods of a workload, and the caption of a tile', () => {
  const pod = {namespace: 'team', name: 'serve-1', workload: 'Deployment/serve'};
  for (const [q, want] of Object.entries({'"serve"': true, '"team/Deployment/serve"': true, '"serv"': false})) {
    assert.equal(room.passesFilters({q}, pod), want, q);
  }
  assert.ok(logic.matches({q: '"b58867e9"'}, nodes[0], {name: 'gpu-b58867e9'}, {}));
});
