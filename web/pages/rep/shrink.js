// Makes a photo small enough for a phone's network.

/** The longer side in pixels, and the quality from 0 to 1. The server's own values replace these. */
export const settings = { photo_pixels: 2560, jpeg_quality: 0.85 };

/**
 * Encodes a photo anew. That turns it upright, drops its metadata such as the place, and makes a JPEG of any format
 * that the browser reads. Throws if the browser cannot do that faithfully.
 * @param {Blob} file
 */
export async function shrink(file) {
  await checkCanvas();
  const bitmap = await createImageBitmap(file, { imageOrientation: "from-image" });
  const scale = Math.min(1, settings.photo_pixels / Math.max(bitmap.width, bitmap.height));
  const context = newCanvas(Math.max(1, Math.round(bitmap.width * scale)), Math.max(1, Math.round(bitmap.height * scale)));
  context.imageSmoothingQuality = "high";
  context.drawImage(bitmap, 0, 0, context.canvas.width, context.canvas.height);
  bitmap.close();
  return encode(context.canvas);
}

/** Throws unless a known colour survives encoding. To hinder trackers, a browser may hand out stripes instead. */
async function checkCanvas() {
  const colour = [200, 40, 90, 255];
  const [painted, decoded] = [newCanvas(16, 16), newCanvas(16, 16)];
  painted.fillStyle = `rgb(${colour.slice(0, 3)})`;
  painted.fillRect(0, 0, 16, 16);
  decoded.drawImage(await createImageBitmap(await encode(painted.canvas)), 0, 0);
  const isChanged = decoded.getImageData(0, 0, 16, 16).data.some((value, at) => Math.abs(value - colour[at % 4]) > 16);
  if (isChanged) throw new Error("the browser scrambles its canvas");
}

/** @type {(width: number, height: number) => CanvasRenderingContext2D} */
function newCanvas(width, height) {
  const context = Object.assign(document.createElement("canvas"), { width, height }).getContext("2d");
  if (!context) throw new Error("no memory for a canvas");
  return context;
}

/** @param {HTMLCanvasElement} canvas */
async function encode(canvas) {
  /** @type {Blob | null} */
  const jpeg = await new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", settings.jpeg_quality));
  // Safari limits the memory of all canvases together, and frees it late.
  canvas.width = 0;
  if (!jpeg) throw new Error("no memory for a JPEG");
  return jpeg;
}
