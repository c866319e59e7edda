// What the page works out without a browser: views, filters, layout, colours and words.

// A view is all that the URL says. These are its fields with their defaults.
const defaults = {namespace: '', product: '', state: '', q: '', group: 'pool', panel: 'totals', node: '', gpu: '', lit: '', pod: '', way: '', theme: ''};

export function parseView(search) {
  const query = new URLSearchParams(search);
  return Object.fromEntries(Object.entries(defaults).map(([key, value]) => [key, query.get(key) ?? value]));
}

export function formatView(view) {
  return '?' + new URLSearchParams(Object.entries(view).filter(([key, value]) => value !== defaults[key]));
}

// tokenOf takes a token, or the address that "apportion map" prints.
export const tokenOf = text => /#token=(\S*)/.exec(text)?.[1] ?? text.trim();

// applyChange gives the map after an event of /api/v1/events, with its nodes by name.
export function applyChange(map, {nodes: changed, removed = [], ...rest}) {
  const nodes = new Map(map?.nodes);
  removed.forEach(name => nodes.delete(name));
  changed.forEach(node => nodes.set(node.name, node));
  return {...map, staleSince: undefined, reasonsFrom: undefined, ...rest, nodes, looks: assignLooks(map?.looks, [
    ...(rest.totals?.namespaces ?? []).map(sum => sum.name).sort(), ...(rest.pending ?? map?.pending ?? []).map(pod => pod.namespace)])};
}

// assignLooks numbers the namespaces. Each keeps its number while it is on the map, and a new one gets the lowest unused one.
function assignLooks(before = [], names) {
  const present = new Set(names.filter(Boolean)), looks = new Map([...before].filter(([name]) => present.has(name)));
  const taken = new Set(looks.values());
  let next = 0;
  for (const name of present) {
    while (taken.has(next)) next++;
    if (!looks.has(name)) looks.set(name, next++);
  }
  return looks;
}

// eventReader returns a function that takes pieces of a stream and calls back with whole events.
export function eventReader(onEvent) {
  let line = '', name = '';
  return piece => piece.split('\n').forEach((part, i) => {
    if (i > 0) {
      if (line.startsWith('event: ')) name = line.slice(7);
      if (line.startsWith('data: ')) onEvent(name, JSON.parse(line.slice(6)));
      line = '';
    }
    line += part;
  });
}

// matches says whether a GPU passes the filters. For a node without any, gpu is {}.
export function matches(view, node, gpu, usage) {
  const holds = gpu.holds ?? [];
  const inState = gpu.state === view.state ||
    view.state === 'unused' && gpu.state === 'free' ||
    ['free', 'fragmented'].includes(view.state) && gpu[view.state] > 0 ||
    view.state === 'idle' && gpu.used > 0 && usage[gpu.uuid]?.idle ||
    view.state === 'degraded' && gpu.health && gpu.state !== 'broken' ||
    view.state === 'broken' && !gpu.state;
  if (view.state && !inState || view.product && gpu.product !== view.product) return false;
  if (view.namespace && !holds.some(hold => hold.namespace === view.namespace)) return false;
  return !view.q || contains(view.q, [node.name, node.zone, node.pool, node.instanceType, gpu.name, gpu.name?.replace('gpu-', ''), gpu.uuid, gpu.product,
    ...holds.flatMap(hold => [hold.profile, hold.uuid, hold.namespace, hold.claim, ...keysOf(hold),
      ...(hold.pods ?? []).flatMap(pod => [pod.name, `${hold.namespace}/${pod.name}`, pod.workload?.split('/')[1]])])]);
}

export const isIdle = (hold, gpu, usage) => (usage[gpu.uuid]?.idleHolds ?? []).some(idle =>
  idle.uuid === (hold.uuid ?? gpu.uuid) && ['namespace', 'claim', 'request'].every(field => idle[field] === hold[field]));

// exactly is the search for one name, and not for the longer ones that begin with it.
export const exactly = name => `"${name}"`;

export function contains(query, texts) {
  const all = ` ${texts.join(' ').toLowerCase()} `;
  return query.toLowerCase().split(/\s+/).every(word => all.includes(word.replace(/^"|"$/g, ' ')));
}

// keysOf are what a hold lights up for: workloads, pods and its claim, the widest first.
export function keysOf({namespace, claim, pods = []}) {
  if (!namespace) return [];
  return [...pods.map(pod => pod.workload), ...pods.map(pod => 'Pod/' + pod.name), claim && 'ResourceClaim/' + claim]
    .filter(Boolean).map(key => namespace + '/' + key);
}

const {compare} = new Intl.Collator('en', {numeric: true});

// arrange gives the groups of nodes with a GPU that passes, cut into pages that are drawn only
// when they are near the window. It leaves out the nodes that are drawn elsewhere.
export function arrange(view, map, pageSize, elsewhere = []) {
  const groups = new Map();
  for (const node of [...map.nodes.values()].sort((a, b) => compare(a.name, b.name))) {
    if (elsewhere.includes(node) || !(node.gpus.length ? node.gpus : [{}]).some(gpu => matches(view, node, gpu, map.usage))) continue;
    const name = String(node[view.group] ?? '');
    if (!groups.has(name)) groups.set(name, {name, nodes: 0, pages: []});
    const group = groups.get(name);
    if (group.nodes++ % pageSize === 0) group.pages.push([]);
    group.pages.at(-1).push(node);
  }
  return [...groups.values()].sort((a, b) => compare(a.name, b.name));
}

// isSmall says whether the page has room to list the holders below each GPU.
export const isSmall = ({totals}) => totals.gpus <= 32;

// lookOf gives a namespace the classes of a colour and a pattern. Seven namespaces differ in colour, and 28 in one of the two.
export function lookOf(namespace, {looks}) {
  const number = looks.get(namespace);
  return number === undefined ? 'look hidden' : `look hue${number % 7} pattern${number % 4}`;
}

export const place = ({start, size}) => `left:${+(start * 100).toFixed(2)}%;width:${+(size * 100).toFixed(2)}%`;

// neighbour is the index of the nearest box in the direction of an arrow key, -1 if there is none.
export function neighbour(boxes, from, key) {
  const [dx, dy] = {ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1]}[key];
  if (dx) return boxes[from + dx] ? from + dx : -1;
  const distances = boxes.map(box => {
    const ahead = (box.y - boxes[from].y) * dy;
    return ahead > 0 ? ahead * 1000 + Math.abs(box.x - boxes[from].x) : Infinity;
  });
  const least = Math.min(...distances);
  return least === Infinity ? -1 : distances.indexOf(least);
}

export const amount = (n = 0) => n.toLocaleString('en', {maximumFractionDigits: n < 100 ? 2 : 0});
export const percent = (part = 0) => Math.round(part * 100) + '%';
export const gibibytes = bytes => +(bytes / 2 ** 30).toFixed(1) + ' GiB';
export const counted = (n, what) => `${amount(n)} ${what}${n === 1 ? '' : 's'}`;

// freeWords says how much of a GPU new claims can get, rounded down. What is left of replicas is no amount of memory.
export function freeWords({free = 0, memoryBytes, holds = []}) {
  const inMemory = memoryBytes && !holds.some(hold => hold.replicas);
  return (inMemory ? Math.floor(free * memoryBytes / 2 ** 30 * 10) / 10 + ' GiB' : percent(free)) + ' free';
}

// stageWords say what it means that a GPUNode is at a stage.
export const stageWords = {
  Unknown: 'plugin not running', Hardware: 'GPU problem', Driver: 'NVIDIA driver not ready', Plugin: 'plugin not ready',
  Slices: 'GPUs not published', Probe: 'pods may fail to start', Exporter: 'no GPU metrics',
};

export function age(since, now) {
  const seconds = Math.max(0, (now - new Date(since)) / 1000);
  const [size, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([size]) => seconds >= 2 * size) ?? [1, 's'];
  return `${Math.floor(seconds / size)} ${unit}`;
}

export const holderName = hold => hold.pods?.[0]?.name ?? hold.claim ?? 'in use';

export function holdWords({kind, profile, memory, compute, replicas}) {
  const amount = replicas ? `${replicas} replicas` + (memory ? ` with ${memory}` : '') : memory ? `share of ${memory}` : 'share';
  const share = amount + (profile ? ` in a ${profile}` : '') + (compute ? `, ${compute} compute` : '');
  return {gpu: 'whole GPU', partition: `partition ${profile}`, share, admin: 'admin access'}[kind];
}

export function plannedWords({kind, share, consumedCapacity: {memory = '0'} = {}}) {
  return share ? `${memory === '0' ? 'replica' : memory} of ${kind}` : kind;
}
