"""Trains one model of the recogniser `shelf`, and writes it as ONNX. Run it again to go on after a stop."""

import argparse
import copy
import math
import time
from pathlib import Path

import cv2
import numpy as np
import onnx
import torch
from onnx import helper, numpy_helper
from torch import nn

from describer import SIDE, Describer
from finder import Finder
from price_reader import TAG, PriceReader
from restore import restore

# The learning rates of new and of pretrained layers, at their peak.
RATES = {"finder": (2e-3, 3e-4), "describer": (1.5e-3, 1.2e-4), "prices": (2.5e-3, 0)}
WARM_UP_STEPS = 60
# The rate falls to nothing over this last share of the steps. Until then a run can be made longer at no loss.
COOLING = 0.3
SAVE_EVERY_STEPS = 100


def export(model: nn.Module, path: Path) -> None:
    """Writes the model for ONNX Runtime, for pictures of any size (finder) or any number (the others)."""
    example = (torch.zeros(1, 3, SIDE, SIDE),)
    if isinstance(model, Finder):
        outputs, axes = ["cells"], {"pixels": {2: "height", 3: "width"}}
    elif isinstance(model, PriceReader):
        outputs, axes, example = ["digits"], {"pixels": {0: "pictures"}}, (torch.zeros(1, 1, *TAG),)
    else:
        outputs, axes = ["summary", "patches", "weights"], {"pixels": {0: "pictures"}}
    torch.onnx.export(
        model.eval(), example, path, input_names=["pixels"], output_names=outputs, dynamic_axes=axes, dynamo=False
    )
    # Weights are stored with 16 bits, which halves what git keeps. ONNX Runtime widens them when it loads the model.
    stored = onnx.load(path)
    for weight in stored.graph.initializer:
        values, name = numpy_helper.to_array(weight), weight.name
        if values.dtype == np.float32 and values.ndim > 1:
            weight.CopyFrom(numpy_helper.from_array(values.astype(np.float16), f"{name}.half"))
            stored.graph.node.insert(0, helper.make_node("Cast", [weight.name], [name], to=onnx.TensorProto.FLOAT))
    onnx.save(stored, path)


def train(name: str, steps: int, seed: int, folder: Path, start: Path | None) -> None:
    """Trains up to this many steps. The data of a step depends only on its number and the seed."""
    torch.manual_seed(seed)
    model = Finder() if name == "finder" else Describer() if name == "describer" else PriceReader()
    model.to(memory_format=torch.channels_last)
    if start and isinstance(model, Finder):
        restore(model, start, seed)
    pretrained = [each for key, each in model.named_parameters() if key.startswith("backbone.") and each.requires_grad]
    new = [each for key, each in model.named_parameters() if not key.startswith("backbone.")]
    optimiser = torch.optim.AdamW([{"params": new}, {"params": pretrained}], weight_decay=0, fused=True)
    # A running mean of the weights does better on photos than the last weights do.
    mean, done, saved = copy.deepcopy(model), 0, folder / f"{name}.pt"
    if saved.exists():
        state = torch.load(saved)
        if state["seed"] != seed:
            raise SystemExit(f"{saved} was trained with seed {state['seed']}; use that seed or another folder")
        for key, part in (("model", model), ("mean", mean), ("optimiser", optimiser)):
            part.load_state_dict(state[key])
        done = state["done"]
    losses, began = [], time.process_time()
    for step in range(done, steps):
        share = min((step + 1) / WARM_UP_STEPS, 1, (steps - step) / (steps * COOLING))
        for group, rate in zip(optimiser.param_groups, RATES[name], strict=True):
            group["lr"] = rate * share
        loss = model.loss(step, seed)
        if not math.isfinite(loss.item()):
            raise SystemExit(f"the loss of step {step} is {loss.item()}; {saved} has the last good state")
        optimiser.zero_grad()
        loss.backward()
        nn.utils.clip_grad_norm_(new + pretrained, 5)
        optimiser.step()
        for kept, now in zip(mean.state_dict().values(), model.state_dict().values(), strict=True):
            if kept.is_floating_point():
                kept.lerp_(now, max(0.005, 8 / (step + 8)))
        losses.append(loss.item())
        if (step + 1) % SAVE_EVERY_STEPS == 0 or step + 1 == steps:
            state = {"model": model.state_dict(), "mean": mean.state_dict(), "optimiser": optimiser.state_dict()}
            torch.save({**state, "done": step + 1, "seed": seed}, saved.with_suffix(".part"))
            saved.with_suffix(".part").replace(saved)
            seconds = (time.process_time() - began) / len(losses)
            print(
                f"{name}: step {step + 1} of {steps}, loss {sum(losses) / len(losses):.3f}, {seconds:.2f} s a step",
                flush=True,
            )
            losses, began = [], time.process_time()
    export(mean, folder / f"{name}.onnx")


def main() -> None:
    """Reads the command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", choices=list(RATES))
    parser.add_argument("--steps", type=int, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--out", type=Path, required=True, help="the folder for the saved state and the model")
    parser.add_argument("--start", type=Path, help="a finder.onnx to go on from, instead of starting anew")
    args = parser.parse_args()
    if args.start and args.model != "finder":
        parser.error("--start is only for the finder")
    # One core for each model is faster than two cores for one after the other.
    torch.set_num_threads(1)
    cv2.setNumThreads(1)
    args.out.mkdir(parents=True, exist_ok=True)
    train(args.model, args.steps, args.seed, args.out, args.start)


if __name__ == "__main__":
    main()
