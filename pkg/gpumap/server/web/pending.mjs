// The panel of pending pods.
import {html, nothing} from './third_party/lit-html.js';
import {age, amount, counted, exactly} from './logic.mjs';
import {answer, folded, lines, link, mostItems, some, swatch} from './parts.mjs';
import {cardsOf, isCurrent, nameOf, stands} from './room.mjs';
import {go, markedWay, searchAgain, selectedPod, state} from './state.mjs';

// Reasons are always a moment behind the tiles. Beyond this, the panel says so.
const lagMs = 3000;

export function pending() {
  const {view, map} = state;
  const cards = cardsOf(view, map.pending, mostItems), shown = cards.reduce((sum, card) => sum + 1 + card.replicas.length, 0);
  const others = map.totals.pending - shown, behind = Date.now() - new Date(map.reasonsFrom) > lagMs;
  const reserved = new Map([...map.nodes.values()].flatMap(node => (node.reserved?.pods ?? []).map(pod => [nameOf(pod), node.name])));
  return html`
    <h2>${counted(shown, 'pending pod')} <small>${others ? `and ${amount(others)} not shown` : nothing}</small></h2>
    ${behind ? html`<p class="note" id="behind">These reasons are from ${age(map.reasonsFrom, Date.now())} ago, and are being worked out again.</p>` : nothing}
    ${view.pod && !selectedPod() ? html`<p class="note" role="status">${view.pod} is not among the pending pods. ${link('Deselect', {pod: '', way: ''})}</p>` : nothing}
    ${some(cards, ({pod, replicas}) => card(pod, replicas, reserved.get(nameOf(pod))))}`;
}

function card(pod, replicas, reserved) {
  const name = nameOf(pod), selected = name === state.view.pod, search = state.searches.get(pod.uid);
  const why = search?.advice ?? pod.why;
  return html`
    <div class="card ${selected ? 'selected' : ''}">
      <h3><button class="link pod" title=${name} aria-pressed=${selected} @click=${() => go({pod: selected ? '' : name, way: ''})}>${swatch(pod.namespace)}${name}</button>
        <small>for ${age(pod.since, Date.now())}${replicas.length ? ', and ' + counted(replicas.length, 'more replica') : nothing}</small></h3>
      ${reserved ? html`<p class="note">${link(reserved, {q: exactly(reserved)})} is reserved for it, and preemption is making room there.</p>` : nothing}
      ${why && why.pod !== pod.name ? html`<p>As another replica:</p>` : nothing}
      ${why ? answer(why.text, kind => marker(name, search?.advice?.ways.find(way => way.kind === kind))) : html`<p>Working out why…</p>`}
      ${progress(pod, search, selected)}
      ${why?.nodes ? folded('Each node', lines(why.nodes)) : nothing}
      ${why?.instanceTypes ? folded('On new nodes', lines(why.instanceTypes)) : nothing}
      ${replicas.length ? folded('Replicas', some(replicas, other => html`<p>${link(other.name, {pod: nameOf(other), way: ''})}</p>`)) : nothing}
    </div>`;
}

// marker puts a way on the map, and lists its pods while it is there.
function marker(pod, way) {
  if (!way || !stands(way, state.map)) return nothing;
  const marked = way === markedWay();
  const leaver = pod => html`${nameOf(pod)}${pod.to ? html` <small>to ${pod.to}</small>` : nothing}`;
  return html`
    <p><button class="marker" data-way=${way.kind} aria-pressed=${marked} @click=${() => go(marked ? {pod: '', way: ''} : {pod, way: way.kind})}>
      <i class="sign ${way.kind}"></i>Show on the map<span class="unseen">: ${way.kind} for ${pod}</span></button></p>
    ${way.pods?.length > 1 ? folded(`All ${way.pods.length} pods`, lines(way.pods.map(leaver))) : nothing}`;
}

// progress says how far the search for room is, and how old its answer.
function progress(pod, search, selected) {
  if (search?.error) return html`<p class="error">No search for room: ${search.error} <button class="link" @click=${() => searchAgain(pod)}>Try again</button></p>`;
  if (search) {
    const current = isCurrent(search, state.map);
    return html`<p class="age ${current ? '' : 'outdated'}">Searched ${age(search.asked, Date.now())} ago${current ? '' : '; the cluster has changed since'}.</p>`;
  }
  if (selected || state.searching === pod.uid) return html`<p class="age">Searching for pods to move or evict…</p>`;
  return pod.why?.text.obstacles ? html`<p><button class="find" @click=${() => go({pod: nameOf(pod), way: ''})}>Search for pods to move or evict</button></p>` : nothing;
}
