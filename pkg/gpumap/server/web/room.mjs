// What the page works out about pending pods without a browser: their cards, when to search for room,
// and what to mark. The sentences are the server's.
import {contains, counted, keysOf} from './logic.mjs';

export const nameOf = ({namespace, name}) => name ? `${namespace}/${name}` : 'a pod of another namespace';

export const passesFilters = (view, pod) => (!view.namespace || pod.namespace === view.namespace) &&
  contains(view.q, [nameOf(pod), pod.namespace, pod.name, ...keysOf({namespace: pod.namespace, pods: [pod]}), pod.workload?.split('/')[1]]);

// cardsOf has one card for the replicas that share an explanation. The selected pod passes any filter,
// leads its card, and is among the first `most`.
export function cardsOf(view, pending, most) {
  const cards = new Map();
  for (const pod of pending) {
    const selected = nameOf(pod) === view.pod, key = `${pod.namespace}/${pod.why?.pod ?? pod.name}`;
    if (!selected && !passesFilters(view, pod)) continue;
    if (!cards.has(key)) cards.set(key, []);
    cards.get(key)[selected ? 'unshift' : 'push'](pod);
  }
  const all = [...cards.values()].map(([pod, ...replicas]) => ({pod, replicas}));
  const selected = all.findIndex(card => nameOf(card.pod) === view.pod);
  return selected < most ? all : [...all.splice(selected, 1), ...all];
}

// A search decodes the whole cluster, so only in a small one is it made for pods that nobody selected.
const smallCluster = 100, unasked = 5;

// wanted are the pods for which room is searched, the selected one first.
export function wanted(view, map) {
  const selected = view.pod ? map.pending.filter(pod => nameOf(pod) === view.pod) : [];
  if (view.panel !== 'pending' || map.nodes.size > smallCluster) return selected;
  return [...new Set([...selected, ...cardsOf(view, map.pending, Infinity).slice(0, unasked).map(card => card.pod)])];
}

// A search is {advice or error, changed, asked, answered}: map.changed when it began, and two times in ms.
export const isCurrent = (search, map) => search.changed === map.changed;

// The advice to wait ends when a pod becomes overdue, which changes no object.
const waitMs = 10000;
const mayHaveExpired = (search, now) => now - search.answered >= waitMs && search.advice?.text?.help?.some(help => help.kind === 'wait');

// nextSearch is the pod to ask about now, if any. Searching again takes at most a fifth of the time.
export function nextSearch(pods, searches, map, now) {
  const isDue = search => (!isCurrent(search, map) || mayHaveExpired(search, now)) && now - search.answered >= Math.max(1000, 4 * pods.length * (search.answered - search.asked));
  return pods.find(pod => !searches.has(pod.uid)) ?? pods.find(pod => isDue(searches.get(pod.uid)));
}

const sameHold = (a, b) => ['start', 'size', 'kind', 'namespace', 'claim'].every(field => a[field] === b[field]);

export const frees = (way, node, gpu, hold) => way?.freed[node.name + '/' + gpu.name]?.some(freed => sameHold(freed, hold)) ?? false;

// stands says whether the map still has the nodes and the holds that a way speaks of.
export function stands(way, map) {
  const node = map.nodes.get(way.node);
  const found = node?.gpus.flatMap(gpu => (gpu.holds ?? []).filter(hold => frees(way, node, gpu, hold)));
  return found?.length === Object.values(way.freed).flat().length;
}

// wayOf is the way to mark: the one that the view names, or else the least harmful.
export function wayOf(view, advice, map) {
  const ways = advice?.ways ?? [], way = ways.find(way => way.kind === view.way) ?? ways[0];
  return way && stands(way, map) ? way : undefined;
}

// nodesOf are the node on which room is made, and then those to which pods would go.
export const nodesOf = (way, map) => [...new Set([way.node, ...(way.pods ?? []).map(pod => pod.to)])].map(name => map.nodes.get(name)).filter(Boolean);

// fateOf says what would become of the pods of a hold that is freed.
export function fateOf(way, hold) {
  if (way.kind === 'evict') return 'would be evicted';
  const own = way.pods.filter(pod => pod.namespace === hold.namespace && (!pod.name || hold.pods.some(({name}) => name === pod.name)));
  const to = [...new Set(own.map(pod => pod.to))];
  return to.length === 1 ? `would move to ${to[0]}` : 'would move';
}

export function wayWords({kind, node, pods = []}) {
  return kind === 'wait' ? `on ${node}, once pods have terminated` : `on ${node}, by ${kind === 'move' ? 'moving' : 'evicting'} ${counted(pods.length, 'pod')}`;
}

export function reservedWords({pods = []}) {
  return 'reserved for ' + (pods.length ? nameOf(pods[0]) + (pods.length > 1 ? ` and ${pods.length - 1} more` : '') : 'a pending pod');
}

// pieces cuts a sentence at its backticks: every second piece is a command or an expression.
export function pieces(text) {
  const all = text.split('`');
  return all.length % 2 ? all : [text];
}
