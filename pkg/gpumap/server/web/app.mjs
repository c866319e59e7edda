// The frame of the page: header, banners and keys.
import {html, nothing, render} from './third_party/lit-html.js';
import {age, amount, counted, neighbour} from './logic.mjs';
import {go, keepSearching, signIn, start, state} from './state.mjs';
import {legend, nodes, observePages, revealSelection} from './nodes.mjs';
import {panels, takeFiles} from './panels.mjs';

function choice(label, field, values, names = new Map([['', 'all']])) {
  return html`<label>${label} <select name=${field} @change=${({target}) => go({[field]: target.value})}>
    ${[...new Set([...names.keys(), ...values, state.view[field]])].map(value => html`<option value=${value}>${names.get(value) ?? value}</option>`)}
  </select></label>`;
}

function filters() {
  const names = sums => sums.map(sum => sum.name).filter(Boolean).sort();
  const {totals, pending} = state.map;
  return html`
    <label class="search">Search <input type="search" name="q" placeholder="pod, claim, node, UUID" .value=${state.view.q} @input=${({target}) => go({q: target.value}, true)}></label>
    ${choice('Namespace', 'namespace', names([...totals.namespaces, ...pending.map(pod => ({name: pod.namespace}))]))}
    ${choice('Product', 'product', names(totals.products))}
    ${choice('State', 'state', ['full', 'idle', 'blocked', 'broken'],
      new Map([['', 'all'], ['unused', 'completely free'], ['partial', 'partly free'], ['free', 'completely or partly free'], ['fragmented', 'with gaps'], ['degraded', 'degraded, or with a faulty partition']]))}
    ${choice('Group by', 'group', [], new Map([['pool', 'pool'], ['zone', 'zone'], ['instanceType', 'instance type']]))}
    ${choice('Theme', 'theme', ['light', 'dark'], new Map([['', 'system']]))}`;
}

function figures() {
  const {usage, nodes: all} = state.map;
  const unused = [...all.values()].flatMap(node => node.gpus).filter(gpu => gpu.state === 'free').length;
  const totals = {...state.map.totals, unused, partial: Math.max(0, (state.map.totals.free ?? 0) - unused)};
  const figure = (part, label, fields) => html`<button class="figure ${totals[part] ? part : ''}" @click=${() => go(fields)}><b>${amount(totals[part])}</b> ${label}</button>`;
  const ofState = (part, label = part) => figure(part, label, {state: state.view.state === part ? '' : part});
  return html`<div class="figures">
    ${figure('used', `of ${counted(totals.gpus ?? 0, 'GPU')} used`, {state: '', namespace: '', product: '', q: ''})}
    ${ofState('unused', 'completely free')}${ofState('partial', 'free in pieces')}${totals.fragmented ? ofState('fragmented', 'in gaps') : nothing}
    ${Object.keys(usage).length ? ofState('idle', 'held but idle') : nothing}${ofState('blocked')}${ofState('broken')}
    ${figure('pending', totals.pending === 1 ? 'pod pending' : 'pods pending', {panel: 'pending'})}
  </div>`;
}

function banners() {
  const {map, lost, heard} = state;
  const since = map.staleSince ?? (lost && heard);
  return html`
    ${since ? html`<p class="banner stale"><span role="alert">${lost ? 'The map\'s server' : 'The cluster'} does not answer.</span> This is how it was ${age(since, Date.now())} ago.</p>` : nothing}
    ${map.warnings.map(warning => html`<p class="banner">${warning}</p>`)}`;
}

function body() {
  if (state.needsToken) {
    return html`<main><form class="sign-in" @submit=${event => { event.preventDefault(); signIn(event.target.token.value); }}>
      <p>Open the whole address that <code>apportion map</code> printed, or paste it below. For a map in the cluster, enter a token that the cluster accepts.</p>
      ${state.newToken ? html`<p class="error" role="alert">The token was refused. Enter it without quotes.</p>` : nothing}
      <label>Token <input name="token" type="password" autocomplete="off" required></label><button class="primary">Show the map</button>
    </form></main>`;
  }
  if (!state.map) return html`<main><p class="empty">${state.lost ? 'The map\'s server does not answer.' : 'Loading…'}</p></main>`;
  const shown = panels.find(panel => panel.id === state.view.panel) ?? panels[0];
  return html`
    <aside aria-label=${shown.title}>
      <nav aria-label="Panels">${panels.map(panel => html`<button aria-current=${panel === shown} @click=${() => go({panel: panel.id})}>${panel.title}</button>`)}</nav>
      ${shown.draw()}
    </aside>
    <main>${banners()}${figures()}${nodes()}${legend}</main>`;
}

let frame = 0, shownPanel;

function draw() {
  frame = 0;
  keepSearching();
  document.documentElement.dataset.theme = state.view.theme;
  render(html`<header><h1><img src="icon.svg" alt="">Apportion</h1>${state.map && !state.needsToken ? filters() : nothing}</header>${body()}`, document.body);
  // A select takes its value only once its options are there.
  for (const select of document.querySelectorAll('select')) {
    if (select.value !== state.view[select.name]) select.value = state.view[select.name];
  }
  // All panels are drawn into one element, which would keep its scroll position.
  const panel = `${state.view.panel} ${state.view.node} ${state.view.gpu}`;
  if (panel !== shownPanel) document.querySelector('aside')?.scrollTo(0, 0);
  shownPanel = panel;
  observePages();
  revealSelection();
}

function focusPending() {
  go({panel: 'pending'});
  draw();
  (document.querySelector('.pod[aria-pressed=true]') ?? document.querySelector('.pod'))?.focus();
}

function onKey(event) {
  const {key, target} = event;
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (target.matches('input, textarea, select')) {
    if (key === 'Escape') target.blur();
    return;
  }
  const tiles = [...document.querySelectorAll('button.gpu')], pods = [...document.querySelectorAll('button.pod')];
  if (key === '/') document.querySelector('[name=q]')?.focus();
  else if (key === 'g') (document.querySelector('.gpu[aria-pressed=true]') ?? document.querySelector('.gpu.gets') ?? tiles[0])?.focus();
  else if (key === 'p') focusPending();
  else if (key === 'Escape') go({node: '', gpu: '', lit: '', pod: '', way: ''});
  else if (panels[key - 1]) go({panel: panels[key - 1].id});
  else if (key.startsWith('Arrow') && tiles.includes(target)) tiles[neighbour(tiles.map(tile => tile.getBoundingClientRect()), tiles.indexOf(target), key)]?.focus();
  else if (['ArrowUp', 'ArrowDown'].includes(key) && pods.includes(target)) pods[pods.indexOf(target) + (key === 'ArrowUp' ? -1 : 1)]?.focus();
  else return;
  event.preventDefault();
}

addEventListener('statechange', () => { frame ||= requestAnimationFrame(draw); });
addEventListener('keydown', onKey);
// A browser takes what lies under the panel of a narrow window as visible.
addEventListener('focusin', ({target}) => target.matches('main :focus-visible') && target.scrollIntoView({block: 'nearest'}));
addEventListener('dragover', event => event.preventDefault());
addEventListener('drop', event => {
  if (!event.dataTransfer.files.length) return;
  event.preventDefault();
  takeFiles(event.dataTransfer.files);
});
start();
