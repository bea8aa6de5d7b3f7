/** The entry of the page. */
import { render } from 'preact';
import { App } from './frame/app.tsx';
import { escapeRenderedText } from './parts/control-characters.ts';

escapeRenderedText();
render(<App />, document.body);
