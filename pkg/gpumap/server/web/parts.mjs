// What several panels are made of.
import {html, nothing} from './third_party/lit-html.js';
import {amount, lookOf} from './logic.mjs';
import {pieces} from './room.mjs';
import {go, state} from './state.mjs';

export const link = (text, fields) => html`<button class="link" @click=${() => go(fields)}>${text}</button>`;
export const swatch = namespace => html`<i class="swatch ${lookOf(namespace, state.map)}"></i>`;
export const lines = (all = []) => all.length ? html`<ul>${all.map(line => html`<li>${line}</li>`)}</ul>` : nothing;
export const folded = (title, content) => html`<details><summary>${title}</summary>${content}</details>`;

export const mostItems = 200;
export const some = (all, draw) => html`${all.slice(0, mostItems).map(draw)}${all.length > mostItems ? html`<p>and ${amount(all.length - mostItems)} more</p>` : nothing}`;

// A line does not break within a flag.
const code = text => html`<code>${text.split(/((?<= )-\S+)/).map((part, i) => i % 2 ? html`<span>${part}</span>` : part)}</code>`;
export const sentence = text => pieces(text).map((piece, i) => i % 2 ? code(piece) : piece);

// answer shows what "apportion explain pod" prints. after gives what follows a sentence of help.
export function answer({summary, asks = '', obstacles = [], help = []}, after = () => nothing) {
  return html`
    <p>${sentence(summary)} ${sentence(asks)}</p>
    ${obstacles.length ? html`<h4>In its way</h4>${lines(obstacles.map(({text}) => sentence(text)))}` : nothing}
    ${help.length ? html`<h4>What would help</h4>${lines(help.map(({text, kind}) => html`${sentence(text)}${after(kind)}`))}` : nothing}`;
}
