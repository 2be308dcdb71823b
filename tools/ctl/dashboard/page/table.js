import {element, patch} from './dom.js';
import {compareNames, counted} from './format.js';

const ROWS_MAX = 500;  // a line below the table counts the others

/** @type {(a: string | Figure, b: string | Figure) => number} */
const compareKeys = (a, b) => typeof a === 'string' ? compareNames(a, String(b)) : Number(a || 0) - Number(b || 0);

/**
 * A table that a click on a heading sorts. It begins sorted by its second column; the first one breaks ties.
 * @template Row
 */
export class Table {
  /**
   * @param {HTMLElement} parent
   * @param {string} noun what a row is
   * @param {Column<Row>[]} columns
   */
  constructor(parent, noun, columns) {
    this.noun = noun;
    this.columns = columns;
    this.sorted = columns[1];
    this.descending = false;
    /** @type {Row[]} */
    this.rows = [];
    this.headings = columns.map((column) => {
      const button = element('button', column.title);
      button.addEventListener('click', () => this.sortBy(column));
      return element(`th.${column.style}`, button);
    });
    this.body = element('tbody');
    this.note = element('div.empty');
    parent.append(element('table', element('thead', element('tr', ...this.headings)), this.body), this.note);
  }

  /** @param {Column<Row>} column */
  sortBy(column) {
    this.descending = column === this.sorted ? !this.descending : column.style === 'number';
    this.sorted = column;
    this.show(this.rows);
  }

  /** @param {Row[]} rows */
  show(rows) {
    const {columns, sorted, descending} = this;
    this.rows = [...rows].sort((a, b) => (descending ? -1 : 1) * compareKeys(sorted.key(a), sorted.key(b)) ||
      compareKeys(columns[0].key(a), columns[0].key(b)));
    const order = descending ? 'descending' : 'ascending';
    this.headings.forEach((heading, at) => heading.setAttribute('aria-sort', columns[at] === sorted ? order : 'none'));
    patch(this.body, this.rows.slice(0, ROWS_MAX).map((row) => element('tr',
      ...columns.map(({style, key, cell}) => element(`td.${style}`, cell ? cell(row) : String(key(row)))))));
    this.note.hidden = rows.length > 0 && rows.length <= ROWS_MAX;
    this.note.textContent = rows.length ? `${ROWS_MAX} of ${counted(rows.length, this.noun)}` : `No ${this.noun}s`;
  }
}
