// The name, logo and colour of the company that runs the portal.
import { element, fill, make } from "./dom.js";

/** @typedef {number[]} Rgb three channels from 0 to 255 */

const BLACK = [0, 0, 0];
const WHITE = [255, 255, 255];

/** The relative luminance of WCAG 2. @param {Rgb} colour */
function luminance(colour) {
  const [red, green, blue] = colour.map((channel) => channel / 255)
    .map((share) => (share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

/** @param {Rgb} one @param {Rgb} other */
function contrast(one, other) {
  const ratio = (luminance(one) + 0.05) / (luminance(other) + 0.05);
  return Math.max(ratio, 1 / ratio);
}

/** Darkens or lightens a colour until it has this contrast. @param {Rgb} colour @param {Rgb} ground @param {number} least */
function readableOn(colour, ground, least) {
  while (contrast(colour, ground) < least) colour = colour.map((channel, i) => channel * 0.95 + (255 - ground[i]) * 0.05);
  return colour;
}

/** Buttons have the colour itself, and text has a shade of it. @param {string} hex #rrggbb */
function setColour(hex) {
  const colour = [1, 3, 5].map((start) => parseInt(hex.slice(start, start + 2), 16));
  const shades = {
    "--brand": colour,
    "--on-brand": contrast(colour, WHITE) >= 4.5 ? WHITE : BLACK,
    // More than WCAG's 4.5, because the page's grounds are not pure white and black.
    "--accent-light": readableOn(colour, WHITE, 5.5),
    "--accent-dark": readableOn(colour, BLACK, 7.5),
  };
  for (const [name, shade] of Object.entries(shades)) document.documentElement.style.setProperty(name, `rgb(${shade})`);
}

/**
 * Shows the brand. Returns the origins that may frame the page, and the way back to the application.
 * @returns {Promise<{ origins: string[], return_url?: string }>}
 */
export async function loadBrand() {
  const { name, colour, logo, ...host } = await (await fetch("brand.json", { credentials: "omit" })).json();
  document.title = name;
  fill(element("brand"), logo && make("img", { src: "logo", alt: "" }), name);
  if (logo) document.head.append(make("link", { rel: "icon", href: "logo" }));
  if (colour) setColour(colour);
  return host;
}
