// Builds elements. A string always becomes a text node, never markup.
import {percent} from './format.js';

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`index.html has no #${id}`);
  return found;
}

/**
 * @param {string} selector a tag and its classes, as in "div.node.bad"
 * @param {...(Node | string)} children
 */
export function element(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const made = document.createElement(tag);
  made.className = classes.join(' ');
  made.append(...children);
  return made;
}

/**
 * Gives `parent` these children. It keeps the nodes that have not changed, and with them the selection and the focus.
 * @param {Node} parent
 * @param {Node[]} children
 */
export function patch(parent, children) {
  const present = [...parent.childNodes];
  children.forEach((child, index) => {
    const old = present[index];
    if (!old) parent.appendChild(child);
    else if (!old.cloneNode().isEqualNode(child.cloneNode())) old.replaceWith(child);
    else if (!old.isEqualNode(child)) patch(old, [...child.childNodes]);
  });
  for (const old of present.slice(children.length)) old.remove();
}

/** @param {Verdict} verdict */
export const badge = ({text, tone}) => element(`span.badge.${tone}`, text);

/**
 * @param {Figure} share from 0 to 1
 * @param {Tone} tone
 */
export function bar(share, tone) {
  const filled = element(`div.${tone}`);
  filled.style.width = percent(share || 0);
  return element('div.row', element('div.bar', filled), element('span', percent(share)));
}
