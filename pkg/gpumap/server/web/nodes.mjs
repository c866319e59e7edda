// Nodes and their GPUs. All text goes through lit-html's bindings, which never read it as markup.
import {html, nothing} from './third_party/lit-html.js';
import {age, arrange, counted, freeWords, gibibytes, holderName, holdWords, isSmall, keysOf, lookOf, matches, percent, place, stageWords} from './logic.mjs';
import {link, sentence} from './parts.mjs';
import {fateOf, frees, isCurrent, nodesOf, passesFilters, reservedWords, wayWords} from './room.mjs';
import {changed, go, markedWay, selectedPod, state} from './state.mjs';

const pageSize = 10, rowHeight = 98;
const near = new Set(['0']), heights = new Map();

const observer = new IntersectionObserver(entries => {
  for (const {target, isIntersecting, boundingClientRect} of entries) {
    const key = target.dataset.page;
    if (!target.isConnected) observer.unobserve(target);
    else if (isIntersecting) near.add(key);
    else if (near.delete(key)) heights.set(key, boundingClientRect.height / target.dataset.rows);
  }
  changed();
}, {rootMargin: '300px'});

export const observePages = () => document.querySelectorAll('[data-page]').forEach(page => observer.observe(page));

// The nodes of a marked way come first, whatever the filters, so that they are seen together.
export function nodes() {
  const way = markedWay(), first = way ? nodesOf(way, state.map) : [];
  return html`${way ? room(way, first) : foundPods()}${list(arrange(state.view, state.map, pageSize, first), way)}`;
}

// A pending pod holds no GPU, so no tile shows that a search has found it.
function foundPods() {
  const {view, map} = state;
  const found = view.q.trim() || view.namespace ? map.pending.filter(pod => passesFilters(view, pod)) : [];
  return found.length ? html`<p id="found">Found ${link(counted(found.length, 'pending pod'), {panel: 'pending'})}.</p>` : nothing;
}

function room(way, all) {
  const search = state.searches.get(selectedPod().uid);
  return html`
    <section class="room" aria-labelledby="room">
      <h2 id="room"><span class="short" title=${state.view.pod}>Room for ${state.view.pod}</span> <small>${wayWords(way)}${isCurrent(search, state.map) ? nothing : `, as of ${age(search.asked, Date.now())} ago`}</small></h2>
      <p class="legend">
        <span><i class="sign gets"></i>the pending pod would run here</span>
        ${way.kind === 'evict' ? html`<span><i class="sign evict"></i>would be evicted</span>` : nothing}
        ${way.kind === 'move' ? html`<span><i class="sign move"></i>would move away</span><span><i class="swatch planned"></i>would move here</span>` : nothing}
        <span>Nothing is written to the cluster.</span>
      </p>
      ${all.map(node => row(node, way))}
    </section>`;
}

let shownCard, shownRoom;

// revealSelection scrolls to a pending pod's card and to its nodes, once for each selection.
export function revealSelection() {
  const {pod, way} = state.view, card = document.querySelector('.card.selected'), section = document.querySelector('.room');
  if (card && shownCard !== pod && !card.contains(document.activeElement)) card.firstElementChild.scrollIntoView({block: 'nearest'});
  shownCard = card && pod;
  if (!pod) shownRoom = undefined;
  if (!section || shownRoom === `${pod} ${way}`) return;
  shownRoom = `${pod} ${way}`;
  const {top} = section.getBoundingClientRect();
  if (top < parseFloat(getComputedStyle(section).scrollMarginTop) || top > innerHeight * 0.6) section.scrollIntoView();
}

function list(groups, way) {
  if (!groups.length) return way ? nothing : html`<p class="empty">${state.map.nodes.size ? 'No GPU passes the filters.' : 'No node publishes GPUs. "apportion doctor" says why.'}</p>`;
  // One flat list, so that a page keeps its element and its key whatever the filters.
  const pages = groups.flatMap(group => group.pages.map((rows, i) => ({rows, group: i === 0 && group})));
  return pages.map(({rows, group}, i) => {
    const key = String(i), drawn = near.has(key);
    return html`
      ${group ? html`<h2>${group.name || (groups.length > 1 || way ? 'Others' : 'Cluster')} <small>${counted(group.nodes, 'node')}</small></h2>` : nothing}
      <div data-page=${key} data-rows=${rows.length} .style=${drawn ? '' : `height:${rows.length * (heights.get(key) ?? rowHeight)}px`}>${drawn ? rows.map(node => row(node)) : nothing}</div>`;
  });
}

// way is set for the nodes that are drawn for it.
function row(node, way) {
  const products = [...new Set(node.gpus.map(gpu => gpu.product?.replace('NVIDIA ', '')))].filter(Boolean).join(', ');
  const notes = [node.closed, stageWords[node.stage], node.migration !== 'Migrated' && node.migration,
    state.whatIf.answer?.drained.includes(node.name) && 'drained in what-if'];
  return html`
    <div class="node" role="group" aria-label=${node.name}>
      <div class="about">
        <button class="link name" @click=${() => go({panel: 'details', node: node.name, gpu: '', lit: ''})}>${node.name}</button>
        <small>${products}</small>
        <small>${node.driverVersion ? 'driver ' + node.driverVersion : nothing}</small>
        <span>${notes.filter(Boolean).map(note => html`<span class="badge">${note}</span> `)}</span>
        ${node.reserved ? html`<span class="badge info">${reservedWords(node.reserved)}</span>` : nothing}
      </div>
      ${node.gpus.length ? html`<div class="gpus ${isSmall(state.map) ? 'roomy' : ''}">${node.gpus.map(gpu => tile(node, gpu, way))}</div>` : html`<p>${sentence(node.problem ?? '')}</p>`}
    </div>`;
}

function tile(node, gpu, way) {
  const {view, map, whatIf} = state;
  if (!way && !matches(view, node, gpu, map.usage)) return html`<span class="gpu filtered"></span>`;
  const {utilization, memoryBytes} = map.usage[gpu.uuid] ?? {};
  const holds = (gpu.holds ?? []).filter(hold => hold.kind !== 'admin'), planned = (way ?? whatIf.answer)?.taken[node.name + '/' + gpu.name] ?? [];
  const gets = way?.node === node.name && way.gets?.includes(gpu.name);
  const select = event => {
    const hold = holds[event.target.closest('[data-hold]')?.dataset.hold ?? 0];
    go({panel: 'details', node: node.name, gpu: gpu.name, lit: keysOf(hold ?? {})[0] ?? ''});
  };
  const held = (hold, i) => {
    const look = lookOf(hold.namespace, map) + (keysOf(hold).includes(view.lit) ? ' lit' : '') + (hold.faulty ? ' faulty' : '');
    return frees(way, node, gpu, hold) ? block(hold, `${look} leaves ${way.kind}${hold.size < 0.1 ? ' narrow' : ''}`, i, fateOf(way, hold)) : block(hold, look, i);
  };
  const leaving = holds.filter(hold => frees(way, node, gpu, hold)).length; // A narrow block has no room for its sign.
  const status = gpu.health?.partitions ? 'faulty partition' : gpu.health?.state ?? (gpu.emptying ? 'being emptied' : gpu.state === 'blocked' ? 'blocked' : utilization === undefined ? '' : percent(utilization));
  return html`
    <button class="gpu ${gpu.state} ${gpu.emptying ? 'emptying' : ''} ${gets ? 'gets' : ''}" data-uuid=${gpu.uuid} aria-pressed=${view.node === node.name && view.gpu === gpu.name} @click=${select}>
      <span class="caption"><span>${gets ? html`<i class="sign gets"></i><span class="unseen">the pending pod would run on </span>` : nothing}${gpu.name.replace('gpu-', '')}</span> <b>${leaving ? html`<span aria-hidden="true"><i class="sign ${way.kind}"></i>${leaving}</span>` : status}</b></span>
      <span class="memory">
        ${gpu.state === 'free' && !planned.length ? html`<span class="vacant">${freeWords(gpu)}</span>` : nothing}
        ${holds.map(held)}
        ${(gpu.fragments ?? []).map(span => html`<span class="block fragment" title="a gap that no partition fits into" .style=${place(span)}></span>`)}
        ${planned.map(hold => block({claim: 'another pod', ...hold}, 'planned', nothing, way && 'would move here'))}
      </span>
      ${meter('utilization', utilization)}${meter('occupied', memoryBytes / gpu.memoryBytes)}
      <span class="remaining">${gpu.state === 'partial' ? freeWords(gpu) : nothing}</span>
      ${isSmall(map) ? holds.map((hold, i) => holder(gpu, hold, i)) : nothing}
    </button>`;
}

function holder(gpu, hold, index) {
  const size = hold.kind === 'gpu' && gpu.memoryBytes ? ', ' + gibibytes(gpu.memoryBytes) : '';
  const names = hold.pods?.map(pod => pod.name).join(', ') || holderName(hold);
  return html`<span class="holder" data-hold=${index}><span><i class="swatch ${lookOf(hold.namespace, state.map)}"></i>${names}</span> <small>${holdWords(hold)}${size}${hold.faulty ? ', faulty' : ''}</small></span>`;
}

function block(hold, classes, index, fate) {
  const title = `${hold.namespace ? hold.namespace + '/' : ''}${holderName(hold)}: ${holdWords(hold)}${fate ? ', ' + fate : ''}`;
  return html`<span class="block ${classes}" data-hold=${index} .style=${place(hold)} title=${title}><span class=${hold.size < (isSmall(state.map) ? 0.2 : 0.3) ? 'unseen' : ''}>${holderName(hold)}</span>${
    fate ? html`<span class="unseen"> ${fate}. </span>` : nothing}</span>`;
}

const meter = (name, part) => html`<span class="meter ${name}" .style=${'width:' + percent(Math.min(1, part || 0))}></span>`;

export const legend = html`
  <p class="legend">
    <span><i class="swatch look hue0 pattern0"></i>held, by namespace</span><span><i class="swatch fragment"></i>gap: no partition fits</span>
    <span><i class="swatch planned"></i>taken in what-if</span><span><i class="meter utilization"></i>upper line: utilization</span>
    <span><i class="meter occupied"></i>lower line: memory in use</span>
  </p>
  <p class="legend">Keys: <span><kbd>/</kbd> search</span><span><kbd>g</kbd> and arrows: GPUs</span><span><kbd>p</kbd> and arrows: pending pods</span><span><kbd>1</kbd> to <kbd>4</kbd> panels</span><span><kbd>Esc</kbd> deselect</span></p>`;
