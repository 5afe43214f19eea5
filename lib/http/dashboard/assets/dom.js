// Builds and updates elements. Strings only ever become text nodes, never markup.

const SVG_TAGS = new Set(["svg", "polyline", "line"]);
const EVENTS = ["onclick", "oninput", "onsubmit"];

const present = (children) => children.flat(Infinity).filter((child) => child || child === 0);

/** Creates an element. Attributes and children that are false, null or undefined are left out. */
export function h(tag, attributes = {}, ...children) {
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (EVENTS.includes(name)) element[name] = value;
    else if (value !== false && value != null) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...present(children));
  return element;
}

/**
 * Gives `parent` these children, changing only what differs, so that focus, selection and scrolling survive.
 * Siblings that come and go need a `data-key` attribute.
 */
export function patch(parent, ...children) {
  const wanted =
    identify(present(children).map((child) => (child instanceof Node ? child : new Text(child))));
  const existing = identify([...parent.childNodes]);
  for (const [identity, node] of existing) {
    if (!wanted.has(identity)) node.remove();
  }
  let position = parent.firstChild;
  for (const [identity, fresh] of wanted) {
    const node = existing.get(identity) ?? fresh;
    if (node !== fresh) update(node, fresh);
    if (node === position) position = node.nextSibling;
    else parent.insertBefore(node, position);
  }
}

/** Maps each node's tag, key and number among equal siblings to the node. */
function identify(nodes) {
  const counts = new Map();
  return new Map(nodes.map((node) => {
    const kind = `${node.nodeName} ${node.dataset?.key ?? ""}`;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return [`${kind} ${counts.get(kind)}`, node];
  }));
}

function update(node, fresh) {
  if (node instanceof Text) {
    if (node.data !== fresh.data) node.data = fresh.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  // After a click, a checkbox no longer follows its attribute.
  if (node.type === "checkbox") node.checked = fresh.checked;
  for (const name of EVENTS) node[name] = fresh[name];
  patch(node, ...fresh.childNodes);
}
